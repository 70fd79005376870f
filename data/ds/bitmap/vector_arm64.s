#include "textflag.h"

// COMBINE combines n bytes at dst with n bytes at src by the instruction OP.
#define COMBINE(OP) \
	MOVD   dst+0(FP), R0;                            \
	MOVD   src+8(FP), R1;                            \
	MOVD   n+16(FP), R2;                             \
loop:                                                \
	VLD1   (R0), [V0.B16, V1.B16, V2.B16, V3.B16];   \
	VLD1.P 64(R1), [V4.B16, V5.B16, V6.B16, V7.B16]; \
	OP     V4.B16, V0.B16, V0.B16;                   \
	OP     V5.B16, V1.B16, V1.B16;                   \
	OP     V6.B16, V2.B16, V2.B16;                   \
	OP     V7.B16, V3.B16, V3.B16;                   \
	VST1.P [V0.B16, V1.B16, V2.B16, V3.B16], 64(R0); \
	SUBS   $64, R2;                                  \
	BGT    loop;                                     \
	RET

// func andBlocks(dst, src *byte, n int)
TEXT ·andBlocks(SB), NOSPLIT|NOFRAME, $0-24
	COMBINE(VAND)

// func orBlocks(dst, src *byte, n int)
TEXT ·orBlocks(SB), NOSPLIT|NOFRAME, $0-24
	COMBINE(VORR)

// func xorBlocks(dst, src *byte, n int)
TEXT ·xorBlocks(SB), NOSPLIT|NOFRAME, $0-24
	COMBINE(VEOR)

// func countVectors(p *byte, n int) (ones int64)
TEXT ·countVectors(SB), NOSPLIT|NOFRAME, $0-24
	MOVD p+0(FP), R0
	MOVD n+8(FP), R1
	VEOR V4.B16, V4.B16, V4.B16 // the sum

loop:
	VLD1.P  64(R0), [V0.B16, V1.B16, V2.B16, V3.B16]
	VCNT    V0.B16, V0.B16
	VCNT    V1.B16, V1.B16
	VCNT    V2.B16, V2.B16
	VCNT    V3.B16, V3.B16
	VADD    V1.B16, V0.B16, V0.B16
	VADD    V3.B16, V2.B16, V2.B16
	VADD    V2.B16, V0.B16, V0.B16
	VUADDLV V0.B16, V0
	VADD    V0, V4
	SUBS    $64, R1
	BGT     loop

	VMOV V4.D[0], R0
	MOVD R0, ones+16(FP)
	RET

// func skipVectors(p *byte, n int, word uint64) (size int)
TEXT ·skipVectors(SB), NOSPLIT|NOFRAME, $0-32
	MOVD p+0(FP), R0
	MOVD n+8(FP), R1
	MOVD word+16(FP), R2
	VDUP R2, V4.D2
	MOVD ZR, R2

loop:
	VLD1.P 64(R0), [V0.B16, V1.B16, V2.B16, V3.B16]
	VEOR   V4.B16, V0.B16, V0.B16
	VEOR   V4.B16, V1.B16, V1.B16
	VEOR   V4.B16, V2.B16, V2.B16
	VEOR   V4.B16, V3.B16, V3.B16
	VORR   V1.B16, V0.B16, V0.B16
	VORR   V3.B16, V2.B16, V2.B16
	VORR   V2.B16, V0.B16, V0.B16
	VMOV   V0.D[0], R3
	VMOV   V0.D[1], R4
	ORR    R4, R3
	CBNZ   R3, done
	ADD    $64, R2
	CMP    R1, R2
	BLT    loop

done:
	MOVD R2, size+24(FP)
	RET
