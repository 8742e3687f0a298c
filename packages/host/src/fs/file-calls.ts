/** The asynchronous system calls behind `NodeFileSystem`. They reject with Node's own errors. */
import * as fs from 'node:fs'
import { promisify } from 'node:util'

export interface FileStatus {
  readonly size: number
  readonly mode: number
}

export interface FileCalls {
  open(path: string, flags: number, mode: number): Promise<number>
  close(descriptor: number): Promise<void>
  fstat(descriptor: number): Promise<FileStatus>
  read(descriptor: number, into: Uint8Array, position: number): Promise<number>
  ftruncate(descriptor: number, size: number): Promise<void>
  fsync(descriptor: number): Promise<void>
  fdatasync(descriptor: number): Promise<void>
  stat(path: string): Promise<FileStatus>
  lstat(path: string): Promise<FileStatus>
  access(path: string, mode: number): Promise<void>
  readdir(path: string): Promise<string[]>
  mkdir(path: string, mode: number): Promise<unknown>
  rename(from: string, to: string): Promise<void>
  unlink(path: string): Promise<void>
}

export const isFile = ({ mode }: FileStatus): boolean => (mode & fs.constants.S_IFMT) === fs.constants.S_IFREG
export const isDirectory = ({ mode }: FileStatus): boolean => (mode & fs.constants.S_IFMT) === fs.constants.S_IFDIR

/** Runs the calls in Node's thread pool. The callback API is about 1.5 times as fast as fs.promises, measured on fdatasync. */
export const POOL_CALLS: FileCalls = {
  open: promisify(fs.open),
  close: promisify(fs.close),
  fstat: promisify(fs.fstat),
  read: (descriptor, into, position) =>
    new Promise((resolve, reject) => {
      fs.read(descriptor, into, 0, into.length, position, (error, count) => (error === null ? resolve(count) : reject(error)))
    }),
  ftruncate: promisify(fs.ftruncate),
  fsync: promisify(fs.fsync),
  fdatasync: promisify(fs.fdatasync),
  stat: promisify(fs.stat),
  lstat: promisify(fs.lstat),
  access: promisify(fs.access),
  readdir: promisify(fs.readdir),
  mkdir: promisify(fs.mkdir),
  rename: promisify(fs.rename),
  unlink: promisify(fs.unlink),
}

/** Runs the calls on this thread. It suits a few small ones while there is no file thread, such as creating the data directory. */
export const BLOCKING_CALLS: FileCalls = {
  open: async (path, flags, mode) => fs.openSync(path, flags, mode),
  close: async (descriptor) => fs.closeSync(descriptor),
  fstat: async (descriptor) => fs.fstatSync(descriptor),
  read: async (descriptor, into, position) => fs.readSync(descriptor, into, 0, into.length, position),
  ftruncate: async (descriptor, size) => fs.ftruncateSync(descriptor, size),
  fsync: async (descriptor) => fs.fsyncSync(descriptor),
  fdatasync: async (descriptor) => fs.fdatasyncSync(descriptor),
  stat: async (path) => fs.statSync(path),
  lstat: async (path) => fs.lstatSync(path),
  access: async (path, mode) => fs.accessSync(path, mode),
  readdir: async (path) => fs.readdirSync(path),
  mkdir: async (path, mode) => fs.mkdirSync(path, mode),
  rename: async (from, to) => fs.renameSync(from, to),
  unlink: async (path) => fs.unlinkSync(path),
}
