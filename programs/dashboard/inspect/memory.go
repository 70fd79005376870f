package inspect

import (
	"cmp"
	"strings"

	"kvorum/admin/reach"
	"kvorum/client"
)

// memory returns what value compression saves, the report of MEMORY DOCTOR, and the main figures of INFO. While compression is off, the
// report has an estimate from a sample of the keys.
func memory(c *reach.Conn) (tables []*Table, err error) {
	replies, err := c.Batch([]string{"INFO"}, []string{"MEMORY", "DOCTOR"})
	if err = cmp.Or(err, c.Failed(replies...)); err != nil {
		return nil, err
	}
	info := client.ParseInfo(string(replies[0].Str))
	if info.Number("value_compression_enabled") == 1 || info.Number("value_compression_keys") > 0 {
		t := &Table{Columns: []string{"column.memory", "column.uncompressed", "column.saved", "column.compressed"}}
		t.add(info["used_memory"], info["used_memory_uncompressed"], info["value_compression_saved_bytes"], info["value_compression_keys"])
		tables = append(tables, t)
	}
	usage := &Table{Columns: []string{"column.field", "column.value"}}
	for _, field := range []string{"used_memory_human", "used_memory_peak_human", "used_memory_rss_human", "maxmemory_human", "maxmemory_policy"} {
		usage.add(field, info[field])
	}
	report := &Table{Columns: []string{"column.doctor"}}
	for line := range strings.Lines(string(replies[1].Str)) {
		if line = strings.TrimSpace(line); line != "" {
			report.add(line)
		}
	}
	return append(tables, report, usage), nil
}
