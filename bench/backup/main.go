//go:build linux

// Command backup measures what kvorum backup costs the source and its own machine, and how long a restore takes.
//
//	go run ./bench/backup -keys 1000000 bin/kvorum
//
// The source has one replica, and gets 5000 SETs of 100 random digits per second from 5 clients. The repository is a directory.
//
//	go run ./bench/backup -days 14 bin/kvorum
//
// instead times list, the restore of one key, and run until its first point, with a repository of three shards in a mock S3.
package main

import (
	"bufio"
	"context"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"kvorum/admin/backup"
	"kvorum/admin/backup/store"
	"kvorum/bench/launch"
	"kvorum/bench/proc"
	"kvorum/client"
	"kvorum/resp"
)

var (
	keys     = flag.Int("keys", 1_000_000, "keys of the base")
	commands = flag.Int("commands", 1_000_000, "commands after the base, for the restore; 0: no restore")
	days     = flag.Int("days", 0, "measure a repository of so many days, in an S3 that takes 100 ms per LIST and 20 ms per other request")
	period   = flag.Duration("for", 30*time.Second, "length of each measurement at 5000 writes per second")
)

const (
	writers  = 5
	starts   = 3 // of which the quickest counts: on a virtual machine the first use of memory is slow
	pipeline = 1000
)

func main() {
	flag.Parse()
	log.SetFlags(0)
	binary, err := launch.FindBinary(flag.Arg(0))
	if err != nil {
		log.Fatal(err)
	}
	dir, err := os.MkdirTemp("", "kvorum-bench-")
	if err != nil {
		log.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	b := &bench{ctx: ctx, program: launch.Program{Name: "ours", Binary: binary}, dir: dir}
	err = b.run()
	cancel()
	if err = errors.Join(err, os.RemoveAll(dir)); err != nil {
		log.Fatal(err)
	}
}

type bench struct {
	ctx     context.Context
	program launch.Program
	dir     string
	source  *launch.Server
}

func (b *bench) repository() string { return filepath.Join(b.dir, "repository") }

func (b *bench) run() (err error) {
	if *days > 0 {
		return b.large(*days)
	}
	if b.source, err = launch.StartServer(b.ctx, b.program, []string{"--repl-diskless-sync-delay", "0"}); err != nil {
		return err
	}
	defer b.source.Stop()
	if err := b.write(*keys, pipeline, 0); err != nil {
		return err
	}
	first, err := b.replica()
	if err != nil {
		return err
	}
	defer first.Stop()
	second, err := b.replica()
	if err != nil {
		return err
	}
	withReplica, err := b.sourceCPU()
	if err = errors.Join(err, second.Stop()); err != nil {
		return err
	}
	if err := b.backUp(withReplica); err != nil || *commands == 0 {
		return err
	}
	return b.restore()
}

// write sends SETs of consecutive keys in batches, one batch each interval at most.
func (b *bench) write(count, batch int, interval time.Duration) error {
	c, err := client.Dialer{Timeout: time.Minute}.Dial(b.ctx, b.source.Addr)
	if err != nil {
		return err
	}
	defer c.Close()
	random, value, next := rand.NewChaCha8([32]byte{byte(rand.Int())}), make([]byte, 50), time.Now()
	for n := 0; n < count; n += batch {
		var request []byte
		for i := range batch {
			_, _ = random.Read(value) // never fails
			request = resp.AppendCommandStrings(request, "SET", "key:"+strconv.Itoa((n+i)%*keys), hex.EncodeToString(value))
		}
		err := c.Send(request)
		for i := 0; i < batch && err == nil; i++ {
			_, err = c.Line()
		}
		if err != nil {
			return err
		}
		next = next.Add(interval)
		time.Sleep(time.Until(next))
	}
	return nil
}

func (b *bench) replica() (*launch.Server, error) {
	s, err := launch.StartServer(b.ctx, b.program, []string{"--replicaof", "127.0.0.1", b.source.Port})
	for info := ""; err == nil && !strings.Contains(info, "master_link_status:up"); time.Sleep(100 * time.Millisecond) {
		info, err = s.Do("INFO", "replication")
	}
	return s, err
}

// sourceCPU returns the CPU time of the source for one period of writes, in nanoseconds.
func (b *bench) sourceCPU() (float64, error) {
	before, err := proc.CPU(b.source.Pid())
	errs := make([]error, writers)
	var wg sync.WaitGroup
	for i := range errs {
		wg.Go(func() { errs[i] = b.write(int(period.Milliseconds()), 1, time.Millisecond) })
	}
	wg.Wait()
	after, errAfter := proc.CPU(b.source.Pid())
	return float64(after - before), errors.Join(append(errs, err, errAfter)...)
}

// age returns the age of the newest recovery point; ok is false if there is none.
func (b *bench) age() (age time.Duration, ok bool) {
	c, err := backup.Repository{Store: store.Directory(b.repository())}.List(b.ctx)
	if err != nil || len(c.Windows) == 0 {
		return 0, false
	}
	return time.Since(c.Windows[len(c.Windows)-1].Last), true
}

// backUp runs the backup, and leaves a repository with the keys and the commands.
func (b *bench) backUp(withReplica float64) error {
	cmd := exec.CommandContext(b.ctx, b.program.Binary, "backup", "run", b.repository(), "--from", b.source.Addr)
	if cmd.Stderr = os.Stderr; cmd.Start() != nil {
		return errors.New("the backup does not start")
	}
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		if _, ok := b.age(); ok {
			break
		} else if time.Since(began) > 10*time.Minute {
			return errors.New("the backup has no recovery point")
		}
	}
	ended, oldest := make(chan struct{}), time.Duration(0)
	go func() {
		for {
			select {
			case ended <- struct{}{}:
				return
			case <-time.After(200 * time.Millisecond):
				age, _ := b.age()
				oldest = max(oldest, age)
			}
		}
	}()
	withBackup, err := b.sourceCPU()
	<-ended
	status, errStatus := os.ReadFile(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid))
	fmt.Printf("greatest age of the newest recovery point: %.1f s\n", oldest.Seconds())
	fmt.Printf("CPU of the source, relative to that with one more replica: %.2f\n", withBackup/withReplica)
	fmt.Printf("peak memory of the backup process with %d keys: %s\n", *keys, strings.TrimSpace(client.ParseInfo(string(status))["VmHWM"]))
	err = errors.Join(err, errStatus, b.write(*commands-writers*int(period.Milliseconds()), pipeline, 5*time.Millisecond))
	return errors.Join(err, cmd.Process.Signal(syscall.SIGTERM), cmd.Wait())
}

// restore compares a restore with the start of a server from an AOF that has as many keys in its base, and as many commands.
func (b *bench) restore() error {
	dir := filepath.Join(b.dir, "appendonlydir")
	if err := errors.Join(os.Mkdir(dir, 0o700), b.writeAOF(dir)); err != nil {
		return err
	}
	start, restore := time.Hour, time.Hour
	startCPU, restoreCPU, targetCPU := time.Hour, time.Hour, time.Hour
	for range starts {
		began := time.Now()
		s, err := launch.StartServer(b.ctx, b.program, []string{"--dir", b.dir, "--appendonly", "yes", "--auto-aof-rewrite-percentage", "0"})
		if err != nil {
			return err
		}
		start = min(start, time.Since(began))
		used, err := proc.CPU(s.Pid())
		if err := errors.Join(err, s.Stop()); err != nil {
			return err
		}
		startCPU = min(startCPU, time.Duration(used))
		s, err = launch.StartServer(b.ctx, b.program, nil)
		if err != nil {
			return err
		}
		began = time.Now()
		cmd := exec.Command(b.program.Binary, "backup", "restore", b.repository(), "--to", s.Addr)
		out, err := cmd.CombinedOutput()
		restore = min(restore, time.Since(began))
		used, errUsed := proc.CPU(s.Pid())
		if err := errors.Join(err, errUsed, s.Stop()); err != nil || !strings.Contains(string(out), fmt.Sprintf("Restored %d keys", *keys)) {
			return fmt.Errorf("%v\n%s", err, out)
		}
		restoreCPU, targetCPU = min(restoreCPU, cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime()), min(targetCPU, time.Duration(used))
	}
	fmt.Printf("restore: %.2f s, start from an AOF: %.2f s, ratio %.1f\n", restore.Seconds(), start.Seconds(), restore.Seconds()/start.Seconds())
	fmt.Printf("CPU of the restore with its temporary server: %.2f s, of its target: %.2f s, of the start: %.2f s, ratio %.1f\n",
		restoreCPU.Seconds(), targetCPU.Seconds(), startCPU.Seconds(), (restoreCPU+targetCPU).Seconds()/startCPU.Seconds())
	return nil
}

func (b *bench) writeAOF(dir string) error {
	if out, err := exec.Command(b.program.Binary, "cli", "-p", b.source.Port, "--rdb", filepath.Join(dir, "base.rdb")).CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	f, err := os.Create(filepath.Join(dir, "incr.aof"))
	if err != nil {
		return err
	}
	w := bufio.NewWriter(f)
	for n := range *commands {
		_, _ = w.Write(resp.AppendCommandStrings(nil, "SET", "key:"+strconv.Itoa(n%*keys), fmt.Sprintf("x%099d", n))) // Flush has the error
	}
	manifest := "file base.rdb seq 1 type b\nfile incr.aof seq 1 type i\n"
	return errors.Join(w.Flush(), f.Close(), os.WriteFile(filepath.Join(dir, "appendonly.aof.manifest"), []byte(manifest), 0o600))
}
