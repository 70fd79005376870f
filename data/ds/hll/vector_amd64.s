#include "go_asm.h"
#include "textflag.h"

// A turn of each loop converts 32 registers: 24 bytes of a dense string, or 32 of a union. In between, each of the eight
// doublewords of a vector has four registers in its low three bytes.

// widen spreads bytes 0-11 of the low half of a vector, and bytes 4-15 of the high half, over the doublewords.
DATA widen<>+0(SB)/8, $0x8005040380020100
DATA widen<>+8(SB)/8, $0x800b0a0980080706
DATA widen<>+16(SB)/8, $0x8009080780060504
DATA widen<>+24(SB)/8, $0x800f0e0d800c0b0a
GLOBL widen<>(SB), RODATA|NOPTR, $32

// narrow gathers the low three bytes of the doublewords at the start of their half.
DATA narrow<>+0(SB)/8, $0x0908060504020100
DATA narrow<>+8(SB)/8, $0x808080800e0d0c0a
GLOBL narrow<>(SB), RODATA|NOPTR, $16

// join closes the gap that narrow leaves between the halves.
DATA join<>+0(SB)/8, $0x0703060504020100
GLOBL join<>(SB), RODATA|NOPTR, $8

// REPEAT fills the vector Y, whose low half is X, with a doubleword.
#define REPEAT(value, X, Y) \
	MOVL         value, AX; \
	VMOVD        AX, X;     \
	VPBROADCASTD X, Y

// func mergeAVX2(r *Registers, from *denseRegisters)
TEXT ·mergeAVX2(SB), NOSPLIT|NOFRAME, $0-16
	MOVQ    r+0(FP), DI
	MOVQ    from+8(FP), SI
	MOVQ    $const_RegisterCount, CX
	VMOVDQU widen<>(SB), Y8
	REPEAT($const_rankMask, X4, Y4)
	VPSLLD  $8, Y4, Y5
	VPSLLD  $16, Y4, Y6
	VPSLLD  $24, Y4, Y7

loop:
	VMOVDQU     (SI), X0
	VINSERTI128 $1, 8(SI), Y0, Y0
	VPSHUFB     Y8, Y0, Y0
	VPSLLD      $2, Y0, Y1        // register i of a doubleword moves from bit 6i to bit 8i
	VPSLLD      $4, Y0, Y2
	VPSLLD      $6, Y0, Y3
	VPAND       Y4, Y0, Y0
	VPAND       Y5, Y1, Y1
	VPAND       Y6, Y2, Y2
	VPAND       Y7, Y3, Y3
	VPOR        Y1, Y0, Y0
	VPOR        Y3, Y2, Y2
	VPOR        Y2, Y0, Y0
	VPMAXUB     (DI), Y0, Y0
	VMOVDQU     Y0, (DI)
	ADDQ        $24, SI
	ADDQ        $32, DI
	SUBQ        $32, CX
	JG          loop
	VZEROUPPER
	RET

// func storeAVX2(r *Registers, to *denseRegisters)
TEXT ·storeAVX2(SB), NOSPLIT|NOFRAME, $0-16
	MOVQ           r+0(FP), SI
	MOVQ           to+8(FP), DI
	MOVQ           $const_RegisterCount, CX
	REPEAT($0x40014001, X4, Y4)
	REPEAT($0x10000001, X5, Y5)
	VBROADCASTI128 narrow<>(SB), Y6
	VPMOVZXBD      join<>(SB), Y7

loop:
	VPMADDUBSW   (SI), Y4, Y0 // two registers in each word: a + b<<6
	VPMADDWD     Y5, Y0, Y0   // four in each doubleword: ab + cd<<12
	VPSHUFB      Y6, Y0, Y0
	VPERMD       Y0, Y7, Y0
	VEXTRACTI128 $1, Y0, X1
	VMOVDQU      X0, (DI)
	VMOVQ        X1, 16(DI)
	ADDQ         $32, SI
	ADDQ         $24, DI
	SUBQ         $32, CX
	JG           loop
	VZEROUPPER
	RET
