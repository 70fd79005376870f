//go:build linux && !race && !memdebug

package mem

import (
	"bytes"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"unsafe"
)

var (
	imitatedPage = flag.Int("system-page", 0, "imitate a kernel with pages of so many bytes")
	imitatedBits = flag.Int("address-bits", 0, "imitate a kernel with so many bits of address space")
)

func TestMain(m *testing.M) {
	flag.Parse()
	if *imitatedPage > syscall.Getpagesize() {
		imitatePages(uintptr(*imitatedPage))
	}
	if *imitatedBits != 0 {
		imitateAddressSpace(*imitatedBits)
	}
	m.Run()
}

// imitatePages makes madvise treat ranges as a kernel with larger pages does.
func imitatePages(page uintptr) {
	systemPage = page
	actual := kernelMadvise
	kernelMadvise = func(p unsafe.Pointer, size, advice uintptr) syscall.Errno {
		if uintptr(p)%page != 0 {
			return syscall.EINVAL
		}
		return actual(p, (size+page-1)/page*page, advice)
	}
}

// imitateAddressSpace occupies every gap in the address space that is larger than with the given number of bits, where Go's heap
// lies in the middle.
func imitateAddressSpace(bits int) {
	occupy := func(size int) ([]byte, error) {
		return syscall.Mmap(-1, 0, size, syscall.PROT_NONE, syscall.MAP_ANON|syscall.MAP_PRIVATE|syscall.MAP_NORESERVE)
	}
	gap, err := occupy(1 << (bits - 1))
	if err != nil {
		return // the space is that small already
	}
	for err == nil {
		_, err = occupy(len(gap) / 2)
	}
	sysUnreserve(gap)
}

// All tests of the package run again for each other kernel of arm64, in a process of their own: there is one heap in a process.
func TestOtherKernels(t *testing.T) {
	for _, kernel := range []string{"system-page=16384", "system-page=65536", "address-bits=39"} {
		t.Run(kernel, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), os.Args[0], "-"+kernel, "-test.skip=^TestOtherKernels$", fmt.Sprint("-test.short=", testing.Short()))
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
		})
	}
}

// Blocks of odd numbers of pages are freed between others. These keep every byte, each system page without a block goes back to
// the system, and Stats.Resident is what the kernel says.
func TestReturnedPagesSpareTheirNeighbours(t *testing.T) {
	const seed = 1
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	wantAllFree(t)
	a := NewArena()
	defer a.Close()
	blocks := make([]Handle, 200)
	for i := range blocks {
		size := smallMax + (1+rng.IntN(12))*pageSize
		blocks[i] = a.Alloc(size, KindBlob)
		copy(View(blocks[i], size), bytes.Repeat([]byte{'v'}, size))
	}
	pages := systemCeil(uint32(a.SpanBytes() >> pageShift))
	rng.Shuffle(len(blocks), func(i, j int) { blocks[i], blocks[j] = blocks[j], blocks[i] })

	for len(blocks) > 0 {
		for _, h := range blocks[len(blocks)/2:] {
			a.Free(h, KindBlob)
		}
		blocks = blocks[:len(blocks)/2]
		before := ReadStats().Resident
		returned := Purge(pageSize) + Purge(math.MaxInt64) // the first asks for less than a large system page

		needed := map[uintptr]bool{} // numbers of system pages
		for _, h := range blocks {
			size := BlockSize(h)
			if intact := bytes.Count(View(h, size), []byte{'v'}); intact != size {
				t.Fatalf("block %#x has lost %d of %d bytes", uint64(h), size-intact, size)
			}
			for at := 0; at < size; at += 4096 {
				needed[(uintptr(Ptr(h))+uintptr(at))/systemPage] = true
			}
		}
		want := int64(len(needed)) * int64(systemPage)
		if actual := int64(residentPages(t, firstPage, pages)) * 4096; actual != want {
			t.Fatalf("%d bytes are resident for %d blocks, want %d", actual, len(blocks), want)
		}
		if counted := ReadStats().Resident; counted != want || before-returned != want {
			t.Fatalf("%d bytes count as resident, after %d of %d were returned; want %d", counted, returned, before, want)
		}
		validateHeap(t)
	}
}
