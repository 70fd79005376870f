package compare

import (
	"bytes"
	"encoding/json"
	"math/big"
	"slices"
	"strings"

	"kvorum/data/ds/jsondoc"
)

// canonicalDocument returns a JSON document with canonical numbers and sorted members. Valkey keeps numbers as they were
// typed, and leaves members in another order after a deletion.
func canonicalDocument(text []byte) []byte {
	canonical, err := new(jsondoc.Parser).Append(nil, text)
	decoder := json.NewDecoder(bytes.NewReader(canonical))
	decoder.UseNumber()
	var document any
	if err != nil || decoder.Decode(&document) != nil {
		return text
	}
	sorted, err := json.Marshal(document)
	if err != nil {
		return text
	}
	return append(sorted, longIntegers(text)...)
}

// longIntegers returns the integers of a document that exceed 64 bits, in order. Valkey keeps their digits, and kvorum would round them.
func longIntegers(document []byte) string {
	var long []string
	decoder := json.NewDecoder(bytes.NewReader(document))
	decoder.UseNumber()
	for token, err := decoder.Token(); err == nil; token, err = decoder.Token() {
		number, _ := token.(json.Number)
		if n, ok := new(big.Int).SetString(string(number), 10); ok && !n.IsInt64() && !n.IsUint64() {
			long = append(long, " "+string(number))
		}
	}
	slices.Sort(long)
	return strings.Join(long, "")
}
