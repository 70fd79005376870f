//go:build linux

package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"kvorum/bench/launch"
	"kvorum/internal/child"
)

// besideEtcd compares SET with the puts of etcd. With onDisk both sync each write. Otherwise kvorum has no log, and the files of etcd
// are in /dev/shm, which is memory. Each side gets its load as from its own benchmark: kvorum from the generator of kvorum benchmark, and
// etcd from a goroutine for each client.
func (b *bench) besideEtcd(onDisk bool) func() (ours, other measure, err error) {
	return func() (ours, other measure, err error) {
		args, place := promised, "/dev/shm"
		if onDisk {
			args, place = slices.Concat(promised, synced), ""
		}
		with, err := b.startGroup(b.ours, args...)
		if err != nil {
			return nil, nil, err
		}
		leader, err := b.startEtcd(place)
		transport := &http.Transport{Protocols: new(http.Protocols)}
		transport.Protocols.SetUnencryptedHTTP2(true)
		c := &http.Client{Transport: transport}
		return b.rate(with[0].Addr, 1, set), loop(func() (func(string) error, func(), error) {
			return func(key string) error { return put(b.ctx, c, leader, key) }, func() {}, nil
		}), err
	}
}

// startEtcd starts three members with their files in a new folder below place, and returns the URL of their leader.
func (b *bench) startEtcd(place string) (leader string, err error) {
	dir, err := os.MkdirTemp(place, "etcd")
	if err != nil {
		return "", err
	}
	var urls, members []string // for each member the URL for clients, then that for the others
	for i := range 6 {
		port, err := launch.FreePort()
		if err != nil {
			return "", err
		}
		if urls = append(urls, "http://127.0.0.1:"+port); i%2 == 1 {
			members = append(members, fmt.Sprint("m", i/2, "=", urls[i]))
		}
	}
	var processes []*child.Process
	b.cleanUp = func() error {
		for _, p := range processes {
			_ = p.Kill() // fails if the process has ended
		}
		return os.RemoveAll(dir)
	}
	for i := range members {
		name := fmt.Sprint("m", i)
		p, err := child.Start(exec.CommandContext(b.ctx, b.etcd, "--name", name, "--data-dir", filepath.Join(dir, name), "--initial-cluster", strings.Join(members, ","),
			"--listen-client-urls", urls[2*i], "--advertise-client-urls", urls[2*i],
			"--listen-peer-urls", urls[2*i+1], "--initial-advertise-peer-urls", urls[2*i+1]), &child.Log{})
		if err != nil {
			return "", err
		}
		processes = append(processes, p)
	}
	err = b.until("etcd has a leader", func() bool {
		for i := range members {
			if reply, err := http.Get(urls[2*i] + "/metrics"); err == nil {
				text, _ := io.ReadAll(reply.Body) // a part of the text does no harm
				if reply.Body.Close(); bytes.Contains(text, []byte("\netcd_server_is_leader 1")) {
					leader = urls[2*i]
				}
			}
		}
		return leader != ""
	})
	return leader, err
}

// put calls Put of etcd by gRPC, as its clients do. The message has two fields of less than 128 bytes: key and value.
func put(ctx context.Context, c *http.Client, url, key string) error {
	message := slices.Concat([]byte{0x0a, byte(len(key))}, []byte(key), []byte{0x12, byte(len(value))}, []byte(value))
	frame := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url+"/etcdserverpb.KV/Put", bytes.NewReader(frame))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/grpc")
	reply, err := c.Do(request)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, reply.Body)
	if err = errors.Join(err, reply.Body.Close()); err == nil && reply.Trailer.Get("Grpc-Status") != "0" {
		err = fmt.Errorf("etcd refuses a put: %v %v", reply.Header, reply.Trailer)
	}
	return err
}
