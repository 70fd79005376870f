package jsondoc

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"kvorum/internal/seed"
)

func seeded(t *testing.T) *rand.Rand {
	return rand.New(rand.NewPCG(seed.Of(t), 1))
}

func canonical(in string) string {
	out, err := new(Parser).Append(nil, []byte(in))
	if err != nil {
		return "error: " + err.Error()
	}
	return string(out)
}

// The expectations of this file are not recorded: they follow the documented behaviour of serde_json, with which
// Redis reads and writes JSON.
func TestCanonicalText(t *testing.T) {
	deep := strings.Repeat("[", DepthMax) + strings.Repeat("]", DepthMax)
	for in, want := range map[string]string{
		" { \"a\" :\t[ 1 ,\r\n2 ] , \"b\" : { } } ":     `{"a":[1,2],"b":{}}`,
		`[2.50,1e3,-0,0.0,1E+16,1e15,0.00001,1e-6]`:     `[2.5,1000.0,-0.0,0.0,1e16,1000000000000000.0,0.00001,1e-6]`,
		`[0.000001,1.5e300,1e-400,0.10000000000000001]`: `[1e-6,1.5e300,0.0,0.1]`,
		`[18446744073709551615,18446744073709551616]`:   `[18446744073709551615,1.8446744073709552e19]`,
		`[-9223372036854775808,-9223372036854775809]`:   `[-9223372036854775808,-9.223372036854776e18]`,
		`"\u0041\/\u000A\u001F\u00e9\ud83d\ude00\""`:    `"A/\n\u001fé😀\""`,
		`{"a":1,"b":2,"\u0061":{"c":1,"c":2},"a":3}`:    `{"a":3,"b":2}`,
		`{"x":{"c":1,"c":[2]},"y":1}`:                   `{"x":{"c":[2]},"y":1}`,
		deep:                                            deep,

		"[" + deep + "]": "error: recursion limit exceeded at line 1 column 128",
		``:               "error: EOF while parsing a value at line 1 column 0",
		`x`:              "error: expected value at line 1 column 1",
		`nul!`:           "error: expected ident at line 1 column 4",
		`[1,]`:           "error: trailing comma at line 1 column 4",
		"[1\n 2]":        "error: expected `,` or `]` at line 2 column 2",
		`{a:1}`:          "error: key must be a string at line 1 column 2",
		`{"a" 1}`:        "error: expected `:` at line 1 column 6",
		`{"a":1`:         "error: EOF while parsing an object at line 1 column 6",
		`1 1`:            "error: trailing characters at line 1 column 3",
		`01`:             "error: invalid number at line 1 column 2",
		`1e999`:          "error: number out of range at line 1 column 5",
		`"\x"`:           "error: invalid escape at line 1 column 3",
		`"\ud83d"`:       "error: unexpected end of hex escape at line 1 column 8",
		"\"\xff\"":       "error: the text is not UTF-8",
	} {
		if have := canonical(in); have != want {
			t.Errorf("%.60s:\nhave %.80s\nwant %.80s", in, have, want)
		}
	}
}

func TestDuplicatesInALargeObject(t *testing.T) {
	var in, want []string
	for i := range 300 {
		in = append(in, fmt.Sprintf(`"m%d":%d`, i%100, i))
		if i >= 200 {
			want = append(want, in[i])
		}
	}
	if have := canonical("{" + strings.Join(in, ",") + "}"); have != "{"+strings.Join(want, ",")+"}" {
		t.Errorf("have %s", have)
	}
}

// The parser copies most decimals without converting them. A wrong shortcut would give one number two spellings.
func TestDecimalsHaveOneSpelling(t *testing.T) {
	r := seeded(t)
	for range 20000 {
		in := fmt.Sprintf("%d.%s%d", r.Int64N(int64(math.Pow10(r.IntN(18)))), strings.Repeat("0", r.IntN(8)), r.Int64N(int64(math.Pow10(r.IntN(12)))))
		f, _ := strconv.ParseFloat(in, 64) // it is in range
		if have, want := canonical(in), string(AppendFloat(nil, f)); have != want {
			t.Fatalf("%s: have %s, want %s", in, have, want)
		}
	}
}

func TestRounding(t *testing.T) {
	for _, tc := range []struct {
		pr       Precision
		in, want string
	}{
		{Float16, `[0.1,1,3.14159,2049,65504]`, `[0.1,1.0,3.14,2048.0,65504.0]`},
		{Float16, `[65520]`, "value out of range for F16"},
		{BFloat16, `{"n":3.14159,"a":[257,"x",257,[257]]}`, `{"n":3.14159,"a":[256.0,"x",257,[256.0]]}`},
		{Float32, `[0.123456789,16777217]`, `[0.12345679,16777216.0]`},
		{Float64, `[1,0.123456789]`, `[1.0,0.123456789]`},
	} {
		have, err := tc.pr.AppendRounded(nil, []byte(tc.in), func() {})
		if err != nil {
			have = []byte(err.Error())
		}
		if string(have) != tc.want {
			t.Errorf("%s as %s: have %s, want %s", tc.in, tc.pr.name, have, tc.want)
		}
	}
}

// cborSamples are put together by hand from RFC 8949 and RFC 8746. An empty text stands for an error.
var cborSamples = map[string]string{
	"\xa2\x61a\x83\x01\x38\x63\xf6\x61\n\xf5":              `{"a":[1,-100,null],"\n":true}`,
	"\x83\xf9\x3e\x00\xfa\x47\xc3\x50\x00\xf9\x00\x01":     `[1.5,100000.0,5.960464477539063e-8]`,
	"\x1b\xff\xff\xff\xff\xff\xff\xff\xff":                 `18446744073709551615`,
	"\x82\xd8\x48\x42\xff\x01\xd8\x45\x42\x00\xff":         `[[-1,1],[65280]]`,
	"\x82\xd8\x54\x42\x66\x2e\xd8\x55\x44\xcd\xcc\xcc\x3d": `[[0.0999755859375],[0.10000000149011612]]`,
	"\xd8\x54\x44\xd6\x5b\x0a\x58":                         `[250.75,129.25]`,
	"\xda\x00\x01\x00\x00\x42\xc0\x3f":                     `[1.5]`,
	"\x82\x01":                                             "",
	"\x01\x01":                                             "",
	"\xd8\x45\x41\x00":                                     "",
	"\xc1\x40":                                             "",
	"\x9b\xff\xff\xff\xff\xff\xff\xff\xff":                 "",
	strings.Repeat("\x81", 200) + "\x01":                   "",
}

func TestCBOR(t *testing.T) {
	for in, want := range cborSamples {
		if have, err := AppendFromCBOR(nil, []byte(in)); string(have) != want || (err != nil) != (want == "") {
			t.Errorf("%q: have %s (%v), want %s", in, have, err, want)
		}
	}
}

func FuzzCBOR(f *testing.F) {
	for in := range cborSamples {
		f.Add([]byte(in))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		text, err := AppendFromCBOR(nil, in)
		if err != nil {
			return
		}
		if out, err := new(Parser).Append(nil, text); err == nil && !json.Valid(out) {
			t.Fatalf("%q is loaded as %s", in, out)
		}
	})
}

// FuzzParse compares with encoding/json, which accepts more only in depth, in range and in lone surrogates.
func FuzzParse(f *testing.F) {
	for _, in := range []string{`{"a":[1,2.50,{"b":null}],"a":"\u00e9\\"}`, ` [ true , -0 , 1e-7, [], {} ] `, `"\ud83d\ude00"`, `{"a":1,}`} {
		f.Add([]byte(in))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		out, err := new(Parser).Append(nil, in)
		var want, have any
		wantErr := json.Unmarshal(in, &want)
		if err != nil {
			if text := err.Error(); wantErr == nil && utf8.Valid(in) && !strings.Contains(text, "hex escape") && !strings.Contains(text, "recursion") {
				t.Fatalf("%q is refused: %v", in, err)
			}
			return
		}
		if wantErr != nil || json.Unmarshal(out, &have) != nil || !reflect.DeepEqual(have, want) {
			t.Fatalf("%q (%v) becomes %q", in, wantErr, out)
		}
		if again := canonical(string(out)); again != string(out) {
			t.Fatalf("%q is not canonical: it becomes %q", out, again)
		}
		var indented bytes.Buffer
		formatter := Formatter{Style: Style{[]byte("\t"), []byte("\n"), []byte(" ")}, Limit: math.MaxInt}
		if json.Indent(&indented, out, "", "\t") != nil || !formatter.Write(out) || string(formatter.Out) != indented.String() {
			t.Fatalf("%q is formatted as %q", out, formatter.Out)
		}
	})
}
