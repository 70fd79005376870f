//go:build linux

package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"slices"
	"strings"

	"kvorum/bench/launch"
)

// againstEtcd compares SET with the puts of etcd. Each side gets its load as from its own benchmark: kvorum from the generator of
// kvorum benchmark, and etcd from a goroutine for each client.
func againstEtcd(r *run) {
	grpc, etcd := newGRPCClient(), &side{Program: launch.Program{Name: "etcd " + launch.Version(r.etcd)}}
	for _, c := range []struct{ title, place, flags string }{
		{"SET, with etcd's files in memory", "/dev/shm", ""},
		{"SET, both with fsync to disk", "", "--appendonly yes --appendfsync always"},
	} {
		r.scope(func() {
			leader := r.startEtcd(r.tempDir(c.place))
			r.compare(c.title, bursts, against(r.startGroups(r.withSyncReplicas(), strings.Fields(c.flags)...), etcd), func(s *side) metrics {
				if s == etcd {
					return r.goroutineRate(func(_ int, key string) error { return put(r.ctx, grpc, leader, key) })
				}
				return r.rate(r.burst(s.srv, setRequest, 1, usualKeys))
			})
		})
	}
}

func newGRPCClient() *http.Client {
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	return &http.Client{Transport: transport}
}

// startEtcd starts three members, and returns the URL of their leader.
func (r *run) startEtcd(dir string) (leader string) {
	var peerURLs, clientURLs, members [3]string
	for i := range members {
		peerURLs[i], clientURLs[i] = "http://127.0.0.1:"+r.freePort(), "http://127.0.0.1:"+r.freePort()
		members[i] = fmt.Sprint("m", i, "=", peerURLs[i])
	}
	for i := range members {
		name := fmt.Sprint("m", i)
		r.daemon(r.command(r.etcd, "--name", name, "--data-dir", filepath.Join(dir, name), "--initial-cluster", strings.Join(members[:], ","),
			"--listen-client-urls", clientURLs[i], "--advertise-client-urls", clientURLs[i],
			"--listen-peer-urls", peerURLs[i], "--initial-advertise-peer-urls", peerURLs[i]))
	}
	r.await(func() bool {
		leader = clientURLs[rand.IntN(len(clientURLs))]
		return r.readUntil(leader+"/metrics", "etcd_server_is_leader 1") == nil
	})
	return leader
}

// put calls Put of etcd by gRPC, as its clients do. The message has two fields of less than 128 bytes: key and value.
func put(ctx context.Context, c *http.Client, url, key string) error {
	message := slices.Concat([]byte{0x0a, byte(len(key))}, []byte(key), []byte{0x12, byte(len(usualValue))}, []byte(usualValue))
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
