/** How `npm run bench -- cost` reads its flags and the output of valgrind and strace. tests/release/allocations.test.ts runs its loads. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { partOf, readProfile } from '../../bench/cost/callgrind.ts'
import { loadsOf, nameOf } from '../../bench/cost/loads.ts'
import { attribution } from '../../bench/cost/report.ts'
import { readTrace } from '../../bench/cost/strace.ts'

void test('a function is charged its own instructions in all tiers, but not those of its callees', () => {
  const profile = ['fn=(1) 0x1010', '0 5', 'cfn=(2) memcpy', 'calls=1 0', '0 70', '+1 2', 'fn=(2)', '0 70', "fn=(3) 0x2000'2", '0 30']
  const perfMap = ['1000 80 JS:^gone /b/kv.cjs:1:1', '1000 40 JS:^put /b/kv.cjs:9:2', "2000 40 JS:*'put /b/kv.cjs:9:2"]
  assert.deepEqual(readProfile(profile.join('\n'), perfMap.join('\n')), { 'put kv.cjs:9': 37, memcpy: 70 })
})

void test("the collector and the compiler are told apart from a call's own work", () => {
  assert.equal(partOf('v8::internal::Scavenger::Process(v8::JobDelegate*)'), 'collector')
  assert.equal(partOf('v8::internal::compiler::GraphReducer::ReduceTop()'), 'compiler')
  assert.equal(partOf('v8::internal::Heap::AllocateExternalBackingStore()'), 'rest')
  assert.equal(partOf('Sweeper kv.cjs:9'), 'rest')
})

void test("only the members' system calls between the markers count, each once", () => {
  const counted = ['8 fdatasync(0x3 <unfinished ...>', '7 write(0x4) = 0', '8 <... fdatasync resumed>) = 0', '9 write(0x4) = 0']
  const trace = ['7 read(0x3) = 0', '7 getpriority(0) = 0', ...counted, '7 getpriority(0) = 0', '7 read(0x3) = 0']
  assert.deepEqual(readTrace(trace.join('\n'), new Set(['7', '8'])), { fdatasync: 1, write: 1 })
  assert.throws(() => readTrace(counted.join('\n'), new Set()), /has 0 calls of getpriority/)
})

void test('two builds are compared by function, although its file and line have changed', () => {
  const text = attribution('bytes', [{ 'put kv-aaaaaaaa.cjs:9': 500 }, { 'put kv-bbbbbbbb.cjs:12': 700 }], 5)
  assert.equal(text.split('\n').at(-1)?.trim(), '-200  put kv')
})

void test('a bare work stands for its four usual loads, and an invalid name for none', () => {
  assert.deepEqual(loadsOf('etcd-put').map(nameOf), ['etcd-put:64', 'etcd-put:1', 'etcd-put:64:3', 'etcd-put:1:3'])
  assert.deepEqual(['', 'put:0', 'put:64:2', 'toString:1', 'put:'].flatMap(loadsOf), [])
})
