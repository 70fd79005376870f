package client

import (
	"maps"
	"strconv"
	"strings"

	"kvorum/base/nodeinfo"
	"kvorum/resp"
)

// Info has the fields of a reply of INFO by their names.
type Info map[string]string

// ParseInfo reads the lines NAME:VALUE of INFO, or of CLUSTER INFO.
func ParseInfo(text string) Info { return maps.Collect(nodeinfo.Fields(text)) }

// Pairs reads a value of INFO such as ip=10.0.0.1,port=6379.
func Pairs(value string) Info { return nodeinfo.Pairs(value) }

// ClientFields returns the fields of a line of CLIENT LIST.
func ClientFields(line string) Info {
	fields := Info{}
	for field := range strings.FieldsSeq(line) {
		name, value, _ := strings.Cut(field, "=")
		fields[name] = value
	}
	return fields
}

// Fields reads a reply that has names and values in turn, such as that of CONFIG GET or SENTINEL MASTER.
func Fields(v resp.Value) Info {
	f := Info{}
	for rest := v.Elems; len(rest) >= 2; rest = rest[2:] {
		f[string(rest[0].Str)] = string(rest[1].Str)
	}
	return f
}

// Number returns a field, 0 if the server has no such number.
func (f Info) Number(name string) int64 {
	n, _ := strconv.ParseInt(f[name], 10, 64) // 0 if it is none
	return n
}

// Numbered returns the Pairs of the fields PREFIX0, PREFIX1 and so on, such as slave0 or sync_member0.
func (f Info) Numbered(prefix string) (list []Info) {
	for i := 0; f[prefix+strconv.Itoa(i)] != ""; i++ {
		list = append(list, Pairs(f[prefix+strconv.Itoa(i)]))
	}
	return list
}

// Databases returns the number of keys in each database that has some.
func (f Info) Databases() map[int]int64 {
	sizes := map[int]int64{}
	for name, value := range f {
		number, isDatabase := strings.CutPrefix(name, "db")
		if db, err := strconv.Atoi(number); isDatabase && err == nil && strings.HasPrefix(value, "keys=") {
			sizes[db] = Pairs(value).Number("keys")
		}
	}
	return sizes
}

// Keys returns the number of keys in all databases.
func (f Info) Keys() (sum int64) {
	for _, keys := range f.Databases() {
		sum += keys
	}
	return sum
}
