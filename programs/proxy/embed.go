package proxy

import (
	"errors"
	"io"

	"kvorum/base/logx"
	"kvorum/base/vnet"
	"kvorum/client/resolve"
	"kvorum/process"
	"kvorum/proxy"
)

// Embedded is a proxy on a virtual host, inside the process of a test. It has no ports for statistics and metrics.
type Embedded struct {
	proxy    *proxy.Proxy
	file     string
	resolver *resolve.Resolver
}

// Embed starts a proxy with the pools of a YAML file.
func Embed(file string, host vnet.Host, log io.Writer) (*Embedded, error) {
	e := &Embedded{file: file, resolver: resolve.On(host)}
	pools, err := e.read()
	if err != nil {
		return nil, err
	}
	const loops = 2
	e.proxy, err = proxy.New(proxy.Options{Pools: pools, Log: logx.New(logx.Options{Stdout: log}), Loops: loops, OutputMax: process.OutputLimit(), Host: host})
	if err != nil {
		return nil, err
	}
	if err := e.proxy.Listen(); err != nil {
		return nil, errors.Join(err, e.Close())
	}
	e.proxy.Start()
	return e, nil
}

func (e *Embedded) read() ([]proxy.PoolOptions, error) {
	pools, err := readPools(e.file)
	for i := range pools {
		pool := &pools[i]
		pool.Access.Resolver, pool.SentinelAccess.Resolver = e.resolver, e.resolver
		if pool.Move != nil {
			pool.Move.Access.Resolver = e.resolver
		}
	}
	return pools, err
}

// Reload does what SIGUSR1 does.
func (e *Embedded) Reload() error {
	pools, err := e.read()
	if err != nil {
		return err
	}
	return e.proxy.Reload(pools)
}

// Close ends the proxy and its connections.
func (e *Embedded) Close() error { return e.proxy.Close() }
