package probe

import (
	"math"
	"time"

	"kvorum/programs/cli/tool"
)

// bucket counts the samples up to a duration; sign stands for it on the screen.
type bucket struct {
	limit time.Duration
	sign  byte
}

// buckets are mostly logarithmic, with each millisecond up to ten. The last one takes the rest.
var buckets = []bucket{
	{10 * time.Microsecond, '.'}, {125 * time.Microsecond, '-'}, {250 * time.Microsecond, '*'}, {500 * time.Microsecond, '#'},
	{1 * time.Millisecond, '1'}, {2 * time.Millisecond, '2'}, {3 * time.Millisecond, '3'}, {4 * time.Millisecond, '4'},
	{5 * time.Millisecond, '5'}, {6 * time.Millisecond, '6'}, {7 * time.Millisecond, '7'}, {8 * time.Millisecond, '8'},
	{9 * time.Millisecond, '9'}, {10 * time.Millisecond, 'A'}, {20 * time.Millisecond, 'B'}, {30 * time.Millisecond, 'C'},
	{40 * time.Millisecond, 'D'}, {50 * time.Millisecond, 'E'}, {100 * time.Millisecond, 'F'}, {200 * time.Millisecond, 'G'},
	{300 * time.Millisecond, 'H'}, {400 * time.Millisecond, 'I'}, {500 * time.Millisecond, 'J'}, {1 * time.Second, 'K'},
	{2 * time.Second, 'L'}, {4 * time.Second, 'M'}, {8 * time.Second, 'N'}, {16 * time.Second, 'O'}, {30 * time.Second, 'P'},
	{time.Minute, 'Q'}, {math.MaxInt64, '?'},
}

// The colours of a terminal with 256, from none to all samples.
var (
	colors = []int{0, 233, 234, 235, 237, 239, 241, 243, 245, 247, 144, 143, 142, 184, 226, 214, 208, 202, 196}
	grays  = []int{0, 233, 234, 235, 237, 239, 241, 243, 245, 247, 249, 251, 253}
)

const legend = `---------------------------------------------
. - * #          .01 .125 .25 .5 milliseconds
1,2,3,...,9      from 1 to 9     milliseconds
A,B,C,D,E        10,20,30,40,50  milliseconds
F,G,H,I,J        .1,.2,.3,.4,.5       seconds
K,L,M,N,O,P,Q,?  1,2,4,8,16,30,60,>60 seconds
From 0 to 100%: `

// legendEvery is the number of lines between two legends.
const legendEvery = 20

// LatencyDist prints a line for each interval: one sign for each range of durations, the brighter the
// more round trips of PING took so long. mono uses grays only.
func LatencyDist(t *tool.Tool, mono bool) error {
	s, err := connect(t)
	if err != nil {
		return err
	}
	palette := colors
	if mono {
		palette = grays
	}
	interval := t.Interval
	if interval == 0 {
		interval = time.Second
	}
	counts, total, began := make([]int, len(buckets)), 0, time.Now()
	for lines := 0; ; {
		sent := time.Now()
		if _, err := s.ask("PING"); err != nil {
			return err
		}
		took, i := time.Since(sent), 0
		for took > buckets[i].limit {
			i++
		}
		counts[i]++
		total++
		if time.Since(began) > interval {
			if lines%legendEvery == 0 {
				showLegend(t, palette)
			}
			showSpectrum(t, palette, counts, total)
			lines++
			counts, total, began = make([]int, len(buckets)), 0, time.Now()
		}
		if err := t.Sleep(pause); err != nil {
			return err
		}
	}
}

func showLegend(t *tool.Tool, palette []int) {
	t.Printf("%s", legend)
	for _, c := range palette {
		t.Printf("\x1b[48;5;%dm ", c)
	}
	t.Printf("\x1b[0m\n---------------------------------------------\n")
}

func showSpectrum(t *tool.Tool, palette, counts []int, total int) {
	t.Printf("\x1b[38;5;0m")
	for i, n := range counts {
		share := float64(n) / float64(total) * float64(len(palette)-1)
		t.Printf("\x1b[48;5;%dm%c", palette[int(math.Ceil(share))], buckets[i].sign)
	}
	t.Printf("\x1b[0m\n")
}
