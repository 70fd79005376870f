#include "go_asm.h"
#include "textflag.h"

// A turn of each loop converts 32 registers: 24 bytes of a dense string, or 32 of a union. In between, each of the eight
// doublewords of a vector has four registers.

// widen spreads bytes 0-11 of the low half of a vector, and bytes 4-15 of the high half, over the doublewords. It repeats the middle
// one of each three bytes, so that each word has two whole registers.
DATA widen<>+0(SB)/8, $0x0504040302010100
DATA widen<>+8(SB)/8, $0x0b0a0a0908070706
DATA widen<>+16(SB)/8, $0x0908080706050504
DATA widen<>+24(SB)/8, $0x0f0e0e0d0c0b0b0a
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
	REPEAT($0x003f003f, X4, Y4)
	REPEAT($0x3f003f00, X5, Y5)
	REPEAT($0x00010010, X6, Y6)

loop:
	VMOVDQU     (SI), X0
	VINSERTI128 $1, 8(SI), Y0, Y0
	VPSHUFB     Y8, Y0, Y0
	VPMULLW     Y6, Y0, Y0        // shifts the low words, so that all have their registers at bits 4 and 10
	VPSRLW      $2, Y0, Y1
	VPSRLW      $4, Y0, Y0
	VPAND       Y4, Y0, Y0
	VPAND       Y5, Y1, Y1
	VPOR        Y1, Y0, Y0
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
