#include "go_asm.h"
#include "textflag.h"

// A turn of each loop converts 64 registers: 48 bytes of a dense string, or 64 of a union. The loads and stores interleave, so that
// a lane of V0-V2 has three adjacent bytes of the string, and that of V4-V7 their four registers a, b, c and d:
//
//	V0: bbaaaaaa   V1: ccccbbbb   V2: ddddddcc

// func mergeNEON(r *Registers, from *denseRegisters)
TEXT ·mergeNEON(SB), NOSPLIT|NOFRAME, $0-16
	MOVD  r+0(FP), R0
	MOVD  from+8(FP), R1
	MOVD  $const_RegisterCount, R2
	VMOVI $const_rankMask, V3.B16

loop:
	VLD3.P 48(R1), [V0.B16, V1.B16, V2.B16]
	VLD4   (R0), [V16.B16, V17.B16, V18.B16, V19.B16]
	VUSHR  $6, V0.B16, V5.B16
	VUSHR  $4, V1.B16, V6.B16
	VUSHR  $2, V2.B16, V7.B16
	VSLI   $2, V1.B16, V5.B16
	VSLI   $4, V2.B16, V6.B16
	VAND   V3.B16, V0.B16, V4.B16
	VAND   V3.B16, V5.B16, V5.B16
	VAND   V3.B16, V6.B16, V6.B16
	VUMAX  V16.B16, V4.B16, V4.B16
	VUMAX  V17.B16, V5.B16, V5.B16
	VUMAX  V18.B16, V6.B16, V6.B16
	VUMAX  V19.B16, V7.B16, V7.B16
	VST4.P [V4.B16, V5.B16, V6.B16, V7.B16], 64(R0)
	SUBS   $64, R2
	BGT    loop
	RET

// func storeNEON(r *Registers, to *denseRegisters)
TEXT ·storeNEON(SB), NOSPLIT|NOFRAME, $0-16
	MOVD r+0(FP), R0
	MOVD to+8(FP), R1
	MOVD $const_RegisterCount, R2

loop:
	VLD4.P 64(R0), [V4.B16, V5.B16, V6.B16, V7.B16]
	VMOV   V4.B16, V0.B16
	VUSHR  $2, V5.B16, V1.B16
	VUSHR  $4, V6.B16, V2.B16
	VSLI   $6, V5.B16, V0.B16
	VSLI   $4, V6.B16, V1.B16
	VSLI   $2, V7.B16, V2.B16
	VST3.P [V0.B16, V1.B16, V2.B16], 48(R1)
	SUBS   $64, R2
	BGT    loop
	RET
