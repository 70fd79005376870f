//go:build linux

package turns

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/load"
	"kvorum/programs/loadgen/drive"
)

// What all comparisons have in common.
const (
	clients   = 50
	keys      = 100_000
	valueSize = 32
	burstTime = 300 * time.Millisecond
)

// Bench compares servers by bursts in turn.
type Bench struct {
	Ours     launch.Program
	Peers    []launch.Program // each line compares with the best of them
	Selected *regexp.Regexp   // names of the lines to measure
	Facts    []string         // lines about the machine and the programs
	Bursts   int              // bursts of each server for a line
}

// server is a server to start.
type server struct {
	launch.Program
	args []string
}

// run starts servers, prints the head of a table and calls measure with the servers' addresses.
func (b *Bench) run(ctx context.Context, servers []server, about, columns string, measure func(addrs []string) error) (err error) {
	var addrs []string
	for _, s := range servers {
		srv, startErr := launch.StartServer(ctx, s.Program, s.args)
		if startErr != nil {
			return startErr
		}
		defer func() { err = errors.Join(err, srv.Stop()) }()
		addrs = append(addrs, srv.Addr)
	}
	for _, f := range b.Facts {
		fmt.Println("-", f)
	}
	fmt.Printf("- %s; %d bursts in turn; medians, ratios of neighbours [quartiles]\n\n", about, b.Bursts)
	fmt.Printf("| %s | ratio | must | verdict |\n|---|---|---|---|---|---|\n", columns)
	return measure(addrs)
}

// InTurn has two servers do n bursts each, one after the other. It returns the rates of both, and the ratios of
// neighbouring bursts.
func InTurn(n int, burst func(server int) (rate float64, err error)) (rates [2][]float64, ratios []float64, err error) {
	all, err := rotate(n, len(rates), burst)
	if err != nil {
		return rates, nil, err
	}
	return [2][]float64(all), quotients(all[0], all[1]), nil
}

// rotate has some servers do n bursts each, one after the other, and returns their rates.
func rotate(n, servers int, burst func(server int) (rate float64, err error)) ([][]float64, error) {
	rates := make([][]float64, servers)
	for i := range n {
		for k := range servers {
			server := (i + k) % servers // the servers take turns to begin
			rate, err := burst(server)
			if err != nil {
				return nil, err
			}
			rates[server] = append(rates[server], rate)
		}
	}
	return rates, nil
}

func quotients(a, b []float64) (ratios []float64) {
	for i := range a {
		ratios = append(ratios, a[i]/b[i])
	}
	return ratios
}

// withPeers returns our server and those of all peers, with the same arguments.
func (b *Bench) withPeers(args ...string) []server {
	all := []server{{b.Ours, args}}
	for _, p := range b.Peers {
		all = append(all, server{p, args})
	}
	return all
}

// line has some servers do their bursts and prints a line of the table: title, the rates of the first server and of the fastest
// other one, their ratio with its quartiles, the ratio to reach, the verdict.
func (b *Bench) line(title string, must float64, servers []server, burst func(server int) (rate float64, err error)) error {
	rates, err := rotate(b.Bursts, len(servers), burst)
	if err != nil {
		return fmt.Errorf("%s: %w", title, err)
	}
	best := 1
	for i := 2; i < len(rates); i++ {
		if drive.Median(rates[i]) > drive.Median(rates[best]) {
			best = i
		}
	}
	ratios := quotients(rates[0], rates[best])
	slices.Sort(ratios)
	verdict, quarter := "pass", b.Bursts/4
	if drive.Median(ratios) < must {
		verdict = "**fail**"
	}
	fmt.Printf("| %s | %.0f | %s | %.2f [%.2f-%.2f] | ≥ %v × | %s |\n", title, drive.Median(rates[0]), servers[best].cell(drive.Median(rates[best])),
		drive.Median(ratios), ratios[quarter], ratios[b.Bursts-1-quarter], must, verdict)
	return nil
}

// cell returns a figure of the server for the table, with the server's name if there are several peers.
func (s server) cell(figure float64) string {
	if s.Variant == "" {
		return fmt.Sprintf("%.0f", figure)
	}
	return fmt.Sprintf("%.0f (%s)", figure, s.Variant)
}

// rate runs a load and returns its requests per second.
func rate(ctx context.Context, l *load.Load) (float64, error) {
	res, err := l.Run(ctx)
	if err != nil {
		return 0, err
	}
	return res.Rate(), nil
}
