//kvorum:also race memdebug

package jsonpath

import (
	"errors"
	"strings"
	"testing"

	"kvorum/data/ds/jsondoc"
	"kvorum/data/mem"
)

const sample = `{"a":[0,1,2,3,4],"o":{"a":"x","q'\"":1,"":2},"max":2.0,` +
	`"rows":[{"n":1,"s":"ant","tags":["u","v"]},{"n":2.5,"s":"Bee","on":true},{"n":null,"o":{"x":1,"y":2},"p":{"y":2,"x":1}}]}`

// selections are not recorded: they follow the documentation and the grammar of RedisJSON 8.8.
var selections = map[string]string{
	`$.o.a`: `"x"`, `.o.a`: `"x"`, `o.a`: `"x"`, `["o"]['a']`: `"x"`, `$.o.["a"]`: `"x"`, `$. o [ 'a' ]`: `"x"`,
	`$.o['q\'"','',"none"]`: `1 2`, `$.none`: ``, `$.a.b`: ``, `$.o[0]`: ``, `$a`: ``,
	`$.a[1,-1,1,5]`: `1 4 1`, `$.a[-9]`: `0`, `$.a[99999999999999999999]`: ``,
	`$.a[1:3]`: `1 2`, `$.a[:-3]`: `0 1`, `$.a[-2:]`: `3 4`, `$.a[::2]`: `0 2 4`, `$.a[1:9:3]`: `1 4`, `$.a[3:1]`: ``, `$.a[3::]`: `3 4`,
	`$.o.*`: `"x" 1 2`, `$.a[*]`: `0 1 2 3 4`, `$..a`: `[0,1,2,3,4] "x"`, `..x`: `1 1`, `$.rows[0]..*`: `1 "ant" ["u","v"] "u" "v"`,
	`$..[1]`: `1 {"n":2.5,"s":"Bee","on":true} "v"`,

	`$.a[?(@>2)]`: `3 4`, `$.a[?@<=$.max]`: `0 1 2`, `$.a[?(@==$.max)]`: `2`, `$.a[?(1.5>@)]`: `0 1`,
	`$.a[?(@==0||@>1&&@<3)]`: `0 2`, `$.a[?((@==0||@>1)&&@!=0)]`: `2 3 4`, `$.o[?(@>=1)]`: `1 2`,
	`$.rows[?(@.on)].s`: `"Bee"`, `$.rows[?(@.on!=true)].n`: `1 null`, `$.rows[?(@.n==null)].o.x`: `1`,
	`$.rows[?(@.s<'a')].s`: `"Bee"`, `$.rows[?(@.s=~"(?i)^b")].s`: `"Bee"`, `$.rows[?(@.s=~"(")].s`: ``,
	`$.rows[?(@.tags[*]=="v")].n`: `1`, `$.rows[?(@.tags[?(@=="u")])].n`: `1`, `$.rows[?(@.o==@.p)].n`: `null`,
}

var malformed = []string{
	``, `$.`, `$..`, `$...a`, `$[`, `$[]`, `$[01]`, `$[1,'a']`, `$['a`, `$['\n']`, `$[::0]`, `$[::-1]`, `$[- 1]`, `$.a b`, `$.é`,
	`$[?()]`, `$[?(@>)]`, `$[?(!@.a)]`, `$[?(@==1.)]`, `$[?(@.a`, "$.a\x00",
	"$[?" + strings.Repeat("(", NestingMax) + "@" + strings.Repeat(")", NestingMax) + "]", "$" + strings.Repeat(".a", LengthMax),
}

func find(path string, root jsondoc.Value) ([]Match, error) {
	var p Path
	if err := p.Compile([]byte(path)); err != nil {
		return nil, err
	}
	return new(Finder).Find(&p, root, true)
}

func texts(matches []Match) string {
	var all []string
	for _, m := range matches {
		all = append(all, string(m.Value.Append(nil)))
	}
	return strings.Join(all, " ")
}

func TestSelections(t *testing.T) {
	for path, want := range selections {
		matches, err := find(path, jsondoc.Text([]byte(sample)))
		if have := texts(matches); have != want || err != nil {
			t.Errorf("%s: have %s (%v), want %s", path, have, err, want)
		}
	}
}

func TestMalformedPathsAreRefused(t *testing.T) {
	for _, path := range malformed {
		var syntax *SyntaxError
		if err := new(Path).Compile([]byte(path)); !errors.As(err, &syntax) {
			t.Errorf("%.40q: %v", path, err)
		}
	}
}

func TestPathsThatMultiplyTheirMatchesEnd(t *testing.T) {
	deep := jsondoc.Text([]byte(strings.Repeat("[", 60) + strings.Repeat("]", 60)))
	for path, want := range map[string]error{
		"$" + strings.Repeat("[0,0]", 40):                 ErrMatches,
		"$" + strings.Repeat("..*", 20):                   ErrMatches,
		"$[?(@" + strings.Repeat("[0,0]", 40) + ")]":      ErrMatches,
		"$[0]" + strings.Repeat("[0,0]", 58) + "['none']": ErrWork,
	} {
		if _, err := find(path, deep); !errors.Is(err, want) {
			t.Errorf("%s: have %v, want %v", path, err, want)
		}
	}
}

func TestPathsThatOlderVersionsReadDifferentlyAreNoted(t *testing.T) {
	for path, want := range map[string]bool{
		`$.max[?(@>0)]`: true, `$.a[*][?(@==3)]`: true, `$..[?(@==3)]`: true, `$.rows[?(@.tags[*]=="v")]`: true, `$.rows[?(@.tags[*])]`: true,
		`$.max[?(@>5)]`: false, `$.max[?(@>0)].a`: false, `$..[?(@.n==1)]`: false, `$.rows[?(@.tags[*]=="w")]`: false, `$.a[?(@>2)]`: false,
		`$.o['q\'"']`: true, `$.rows[?(@.s=~"\\w")]`: false, `$.max.*`: false,
	} {
		var p Path
		if err := p.Compile([]byte(path)); err != nil {
			t.Fatal(path, err)
		}
		f := Finder{Versions: Versions{CompareOlder: true}}
		have, _ := f.Find(&p, jsondoc.Text([]byte(sample)), false)
		plain, _ := find(path, jsondoc.Text([]byte(sample)))
		if f.OlderDiffers != want || texts(have) != texts(plain) {
			t.Errorf("%s: differs %v, selects %s", path, f.OlderDiffers, texts(have))
		}
	}
}

// FuzzFind checks that a path selects the same in a tree and in plain text, and that each match lies at its path.
func FuzzFind(f *testing.F) {
	for path := range selections {
		f.Add(path)
	}
	f.Add(`$.a[?(@ in [1,2] || @.o~)]`)
	arena := mem.NewArena()
	f.Cleanup(arena.Close)
	text := []byte(strings.NewReplacer(`"ant"`, `"`+strings.Repeat("ant", 400)+`"`, `3,4]`, strings.Repeat("3,", 600)+"4]").Replace(sample))
	tree := new(jsondoc.Editor).New(arena, text).Value()
	f.Fuzz(func(t *testing.T, path string) {
		want, wantErr := find(path, jsondoc.Text(text))
		have, err := find(path, tree)
		if (err == nil) != (wantErr == nil) || texts(have) != texts(want) {
			t.Fatalf("in a tree %.200s (%v), in text %.200s (%v)", texts(have), err, texts(want), wantErr)
		}
		for _, m := range have {
			if v, ok := tree.At(m.Path); !ok || !jsondoc.Equal(v, m.Value, false) {
				t.Fatalf("%.200s is not at its path %v", m.Value.Append(nil), m.Path)
			}
		}
	})
}
