//go:build !race && !memdebug

#include "textflag.h"

// func cpuSignature() uint32
TEXT ·cpuSignature(SB), NOSPLIT|NOFRAME, $0-4
	MOVL $1, AX
	XORL CX, CX
	CPUID
	MOVL AX, ret+0(FP)
	RET

// func prefetchLines(dst, src *byte, lines int)
TEXT ·prefetchLines(SB), NOSPLIT|NOFRAME, $0-24
	MOVQ dst+0(FP), DI
	MOVQ src+8(FP), SI
	MOVQ lines+16(FP), CX
loop:
	PREFETCHT0 1024(SI)
	PREFETCHT0 2048(DI)
	MOVOU (SI), X0
	MOVOU 16(SI), X1
	MOVOU 32(SI), X2
	MOVOU 48(SI), X3
	MOVO  X0, (DI)
	MOVO  X1, 16(DI)
	MOVO  X2, 32(DI)
	MOVO  X3, 48(DI)
	ADDQ  $64, SI
	ADDQ  $64, DI
	DECQ  CX
	JNZ   loop
	RET
