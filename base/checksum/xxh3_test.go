package checksum

import "testing"

// The hashes are those of xxHash 0.8 for the first bytes of one text. The lengths are on both sides of each
// limit at which another formula begins.
func TestXXH3EqualsTheReference(t *testing.T) {
	text := make([]byte, 5000)
	for i := range text {
		text[i] = byte(i*31 + 7 + i>>8)
	}
	for size, want := range map[int]uint64{
		0: 0x2d06800538d394c2, 1: 0x4c5cca45d0f4811f, 2: 0xa7e250c97710ff27, 3: 0x15f7093b173d005c,
		4: 0xdca012f95811b6b9, 5: 0xb290cafc7b254345, 8: 0xdec6a9a43575982e, 9: 0xcbe393399f17ffbd,
		15: 0x545e19990471dc37, 16: 0x7e484c18d74895d0, 17: 0x208bde5ee2bed407, 31: 0xa937652b0119ca11,
		32: 0x03df0ac5255d1446, 33: 0x199a362122d71f46, 64: 0xdd30702ab46b3745, 65: 0xfab36b851b94ce20,
		96: 0xd245cd2541582982, 97: 0x60e3e1d0d43785b3, 127: 0xa915ed6396db8cc0, 128: 0xf92b70eaa21a6288,
		129: 0xf8f76713f2bb60fa, 143: 0xc372f52c27156971, 144: 0xd87f00765ee3d89e, 160: 0xc90911ffcef461e2,
		161: 0xf11ed84f70bade2e, 239: 0xcaa9b7a588464745, 240: 0xccc7375172c41f03, 241: 0x0b3b630948ce4a00,
		255: 0x89932170686cdd9a, 256: 0xec85b75bafe6ca74, 257: 0xc15934527b3b6c6f, 320: 0x557fe5e269fb30ea,
		1023: 0xd7c2bedf4474036a, 1024: 0x802a7b75d723b480, 1025: 0x43bd4cafe515b9da, 1088: 0xc45c2ed6051f0836,
		1089: 0x6a8dd0d9db6ace18, 2048: 0x54c734498adaa943, 2049: 0xe77f64505c024f98, 4999: 0xcf5a55c4d828e567,
	} {
		if got := XXH3(text[:size]); got != want {
			t.Errorf("%d bytes: %#016x, want %#016x", size, got, want)
		}
	}
}

// The same for the hash of 128 bits, low half first.
func TestXXH128EqualsTheReference(t *testing.T) {
	text := make([]byte, 5000)
	for i := range text {
		text[i] = byte(i*31 + 7 + i>>8)
	}
	for size, want := range map[int][2]uint64{
		4: {0xb987ca5d9241572a, 0x7fefeeffb4d0eab3}, 8: {0x56bb836ceb6d4baa, 0x803c675a846cc6c2},
		9: {0x4376673580310154, 0xd46556872d230f22}, 16: {0xf853dd94614dfa07, 0x650fe308c566747d},
		17: {0x78c349fe81b2f26c, 0x18217300b5132d5a}, 32: {0x5726e079716c6a62, 0x3220ff5fe507b3c0},
		33: {0x3b25275300c8b44e, 0x91a4c56ad1b91d88}, 64: {0x36c5f7e547426bc4, 0xf9bfa77da0891a96},
		65: {0xd0d1d7884590a330, 0x5642c5d38e6e787d}, 96: {0x63451be079edd707, 0x59861d1adb3e51a2},
		97: {0xfa4138b7dc44e45b, 0x0912f66857975b13}, 128: {0x1e04fad9f0cacb4d, 0xb4f87b99d2db8a51},
		129: {0xc51bc887976aef63, 0x6881633650cd8924}, 159: {0x4710980f58432f1d, 0x23d73d2cfa83c4b0},
		160: {0xf661814e66697391, 0xc000b788df6dbbc4}, 161: {0x3514442284da8d47, 0x9ab20efd5075007b},
		240: {0x93e173833f75ab66, 0xde57aab31e77a2ff}, 241: {0x0b3b630948ce4a00, 0x92b991a7192f3f08},
		1024: {0x802a7b75d723b480, 0xe697787d9642d5c3}, 1025: {0x43bd4cafe515b9da, 0x8fb11f8185e8aa74},
		4999: {0xcf5a55c4d828e567, 0x1d74f8f0f9495afd},
	} {
		if low, high := XXH128(text[:size]); [2]uint64{low, high} != want {
			t.Errorf("%d bytes: %#016x %#016x, want %#016x", size, low, high, want)
		}
	}
}

func BenchmarkXXH3(b *testing.B) {
	text := make([]byte, 1<<20)
	b.SetBytes(int64(len(text)))
	for b.Loop() {
		XXH3(text)
	}
}
