package text

import (
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
)

// Dictionaries has a file for each language: en.json and zh.json. A sentence names its arguments {0}, {1} and so on.
//
//go:embed en.json zh.json
var Dictionaries embed.FS

// argumentBytesMax bounds an argument, which may be a text that a server has sent.
const argumentBytesMax = 1000

// Phrase is a sentence of the dictionaries with its arguments. It is also an error.
type Phrase struct {
	Key  string   `json:"key"`
	Args []string `json:"args,omitempty"`
}

// Say returns the sentence with a key. The arguments are printed as fmt.Sprint does, and made harmless by Line.
func Say(key string, args ...any) Phrase {
	p := Phrase{Key: key}
	for _, a := range args {
		p.Args = append(p.Args, Line(Head(fmt.Sprint(a), argumentBytesMax)))
	}
	return p
}

// Of returns an error as a sentence. An error that is no Phrase keeps its words in every language.
func Of(err error) Phrase {
	if p, ok := errors.AsType[Phrase](err); ok {
		return p
	}
	return Say("verbatim", err)
}

var english = sync.OnceValue(func() (sentences map[string]string) {
	file, _ := Dictionaries.ReadFile("en.json") // the file is in the binary
	_ = json.Unmarshal(file, &sentences)        // a test reads the file, too
	return sentences
})

// Error returns the sentence in English.
func (p Phrase) Error() string {
	var pairs []string
	for i, a := range p.Args {
		pairs = append(pairs, "{"+strconv.Itoa(i)+"}", a)
	}
	return strings.NewReplacer(pairs...).Replace(english()[p.Key])
}
