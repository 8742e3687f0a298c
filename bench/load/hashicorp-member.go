// One member of hashicorp/raft for bench/raft.ts, with the state machine and the load of replica-member.ts.
package main

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	boltdb "github.com/hashicorp/raft-boltdb"
)

type counter struct{ bytes atomic.Int64 }
type saved int64

func (c *counter) Apply(entry *raft.Log) interface{}   { return c.bytes.Add(int64(len(entry.Data))) }
func (c *counter) Snapshot() (raft.FSMSnapshot, error) { return saved(c.bytes.Load()), nil }
func (c *counter) Restore(from io.ReadCloser) error {
	var bytes int64
	_, err := fmt.Fscan(from, &bytes)
	c.bytes.Store(bytes)
	return err
}
func (s saved) Persist(to raft.SnapshotSink) error { fmt.Fprint(to, s); return to.Close() }
func (s saved) Release()                           {}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	own, dir := os.Args[1], os.Args[3]
	config := raft.DefaultConfig()
	config.LocalID, config.LogOutput = raft.ServerID(own), io.Discard
	config.BatchApplyCh, config.MaxAppendEntries = true, 512 // larger batches than its defaults allow
	log := must(boltdb.NewBoltStore(dir + "/log"))
	member := must(raft.NewRaft(config, &counter{}, must(raft.NewLogCache(4096, log)), log,
		must(raft.NewFileSnapshotStore(dir, 1, io.Discard)), must(raft.NewTCPTransport(own, nil, 3, 10*time.Second, io.Discard))))
	var all raft.Configuration
	for _, address := range strings.Split(os.Args[2], ",") {
		all.Servers = append(all.Servers, raft.Server{ID: raft.ServerID(address), Address: raft.ServerAddress(address)})
	}
	member.BootstrapCluster(all)
	for {
		var size, callers, ms int
		must(fmt.Scan(&size, &callers, &ms))
		var count atomic.Int64
		var group sync.WaitGroup
		start, command := time.Now(), make([]byte, size)
		for i := 0; i < callers && member.State() == raft.Leader; i++ {
			group.Add(1)
			go func() {
				defer group.Done()
				for ; time.Since(start).Milliseconds() < int64(ms); count.Add(1) {
					if size == 0 {
						must(0, member.VerifyLeader().Error())
					} else {
						must(0, member.Apply(command, 0).Error())
					}
				}
			}()
		}
		group.Wait()
		fmt.Println(float64(count.Load()) / time.Since(start).Seconds())
	}
}
