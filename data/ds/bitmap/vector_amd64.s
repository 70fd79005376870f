#include "textflag.h"

// COMBINE combines CX bytes at DI with CX bytes at SI by the instruction OP, 64 bytes in
// each turn of the loop. CX is a positive multiple of 64.
#define COMBINE(OP) \
	MOVQ  dst+0(FP), DI; \
	MOVQ  src+8(FP), SI; \
	MOVQ  n+16(FP), CX;  \
loop:                    \
	MOVOU (DI), X0;      \
	MOVOU 16(DI), X1;    \
	MOVOU 32(DI), X2;    \
	MOVOU 48(DI), X3;    \
	MOVOU (SI), X4;      \
	MOVOU 16(SI), X5;    \
	MOVOU 32(SI), X6;    \
	MOVOU 48(SI), X7;    \
	OP    X4, X0;        \
	OP    X5, X1;        \
	OP    X6, X2;        \
	OP    X7, X3;        \
	MOVOU X0, (DI);      \
	MOVOU X1, 16(DI);    \
	MOVOU X2, 32(DI);    \
	MOVOU X3, 48(DI);    \
	ADDQ  $64, DI;       \
	ADDQ  $64, SI;       \
	SUBQ  $64, CX;       \
	JG    loop;          \
	RET

// func andBlocks(dst, src *byte, n int)
TEXT ·andBlocks(SB), NOSPLIT|NOFRAME, $0-24
	COMBINE(PAND)

// func orBlocks(dst, src *byte, n int)
TEXT ·orBlocks(SB), NOSPLIT|NOFRAME, $0-24
	COMBINE(POR)

// func xorBlocks(dst, src *byte, n int)
TEXT ·xorBlocks(SB), NOSPLIT|NOFRAME, $0-24
	COMBINE(PXOR)

// AHEAD is the distance of prefetches in bytes: the processor's own stop at the end of each page. A prefetch never faults.
#define AHEAD 2048

// nibbleOnes has the number of ones of each value from 0 to 15.
DATA nibbleOnes<>+0(SB)/8, $0x0302020102010100
DATA nibbleOnes<>+8(SB)/8, $0x0403030203020201
GLOBL nibbleOnes<>(SB), RODATA|NOPTR, $16

// ONES replaces each byte of Y by the number of its ones, with a table lookup for each nibble (Muła, Kurz and Lemire, "Faster
// population counts using AVX2 instructions"). Y4 is the table, Y5 the mask of the low nibbles, Y2 scratch.
#define ONES(Y) \
	VPSRLW  $4, Y, Y2;  \
	VPAND   Y5, Y, Y;   \
	VPAND   Y5, Y2, Y2; \
	VPSHUFB Y, Y4, Y;   \
	VPSHUFB Y2, Y4, Y2; \
	VPADDB  Y2, Y, Y

// func countVectors(p *byte, n int) (ones int64)
TEXT ·countVectors(SB), NOSPLIT|NOFRAME, $0-24
	MOVQ           p+0(FP), SI
	MOVQ           n+8(FP), CX
	VBROADCASTI128 nibbleOnes<>(SB), Y4
	MOVL           $0x0f, AX
	VMOVD          AX, X5
	VPBROADCASTB   X5, Y5
	VPXOR          Y6, Y6, Y6
	VPXOR          Y7, Y7, Y7 // four sums

loop:
	PREFETCHT0 AHEAD(SI)
	VMOVDQU    (SI), Y0
	VMOVDQU    32(SI), Y1
	ONES(Y0)
	ONES(Y1)
	VPADDB     Y1, Y0, Y0
	VPSADBW    Y6, Y0, Y0 // adds up the bytes of each quadword
	VPADDQ     Y0, Y7, Y7
	ADDQ       $64, SI
	SUBQ       $64, CX
	JG         loop

	VEXTRACTI128 $1, Y7, X0
	VPADDQ       X7, X0, X0
	VPSRLDQ      $8, X0, X1
	VPADDQ       X1, X0, X0
	VMOVQ        X0, AX
	MOVQ         AX, ones+16(FP)
	VZEROUPPER
	RET

// func skipVectors(p *byte, n int, word uint64) (size int)
TEXT ·skipVectors(SB), NOSPLIT|NOFRAME, $0-32
	MOVQ         p+0(FP), SI
	MOVQ         n+8(FP), CX
	MOVQ         word+16(FP), AX
	VMOVQ        AX, X2
	VPBROADCASTQ X2, Y2
	XORL         AX, AX

loop:
	PREFETCHT0 AHEAD(SI)(AX*1)
	VPXOR      (SI)(AX*1), Y2, Y0
	VPXOR      32(SI)(AX*1), Y2, Y1
	VPOR       Y1, Y0, Y0
	VPTEST     Y0, Y0
	JNZ        done
	ADDQ       $64, AX
	CMPQ       AX, CX
	JL         loop

done:
	MOVQ AX, size+24(FP)
	VZEROUPPER
	RET
