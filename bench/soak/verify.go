//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"

	"kvorum/bench/steady"
)

var errDifferent = errors.New("kvorum verify has found a difference")

// someEqual matches the summary of a comparison that has seen keys.
var someEqual = regexp.MustCompile(`: [1-9]\d* equal, `)

// verifier runs kvorum verify.
type verifier struct {
	binary string
	args   []string // what it compares, and how it logs in
}

// runningVerifier is for a deployment that this program has not started. It reads only the keys of the load: the others may be many, or
// forbidden to the user.
func (o *options) runningVerifier() verifier {
	args := []string{"--match", steady.KeyPrefix + "*"}
	if o.connection != "" {
		args = append(args, "--connection", o.connection)
	}
	if o.address != "" {
		args = append(args, o.address)
	}
	return verifier{o.binary, args}
}

// run returns the report, and an error for a difference or a server that cannot be read.
func (v verifier) run(ctx context.Context) (report string, err error) {
	cmd := exec.CommandContext(ctx, v.binary, append([]string{"verify"}, v.args...)...)
	// The load ignores these variables, so they may be meant for another deployment.
	cmd.Env = append(os.Environ(), "KVORUM_CONNECTION=", "REDISCLI_AUTH=", "VALKEYCLI_AUTH=", "KVORUM_SENTINEL_AUTH=")
	out, err := cmd.CombinedOutput()
	if exit, _ := errors.AsType[*exec.ExitError](err); exit != nil && exit.ExitCode() == 1 {
		err = errDifferent
	} else if err != nil {
		err = fmt.Errorf("%s verify: %w", v.binary, err)
	}
	return string(out), err
}

// rehearse shows before the windows, and not hours later, that the binary is missing or that the user lacks a permission. The keys of the
// load must exist: an empty server is not scanned.
func (v verifier) rehearse(ctx context.Context, d *steady.Deployment) error {
	if len(d.Replicas) == 0 {
		return nil
	}
	if report, err := v.run(ctx); err != nil {
		return fmt.Errorf("before the first window: %w\n%s", err, strings.TrimSpace(report))
	}
	return nil
}

// compareReplicas compares the masters with their replicas, and prints the report.
func (v verifier) compareReplicas(ctx context.Context, out io.Writer, d *steady.Deployment) error {
	if len(d.Replicas) == 0 {
		fmt.Fprintln(out, "no replicas, so kvorum verify has nothing to compare")
		return nil
	}
	report, err := v.run(ctx)
	fmt.Fprintf(out, "kvorum verify, under the load:\n%s\n", report)
	if err == nil && !someEqual.MatchString(report) {
		return errors.New("kvorum verify has compared no key")
	}
	return err
}
