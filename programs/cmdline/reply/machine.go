package reply

import (
	"kvorum/base/quote"
	"kvorum/resp"
)

// appendCSV appends a reply as a line of comma-separated values. Nested elements form one list.
func appendCSV(dst []byte, v *resp.Value) []byte {
	switch {
	case v.Null:
		return append(dst, "NULL"...)
	case v.IsError():
		return quote.Append(append(dst, "ERROR,"...), v.Str)
	case emptyNames[v.Type] != "":
		for i := range v.Elems {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = appendCSV(dst, &v.Elems[i])
		}
		return dst
	case isText(v):
		return quote.Append(dst, v.Str)
	}
	return appendScalar(dst, v, "true", "false")
}

func isText(v *resp.Value) bool { return v.Type == '$' || v.Type == '+' || v.Type == '=' }

// appendJSON appends a reply as JSON. An error reply gets the prefix error: as redis-cli does it.
func appendJSON(dst []byte, v *resp.Value, quoted bool) []byte {
	switch {
	case v.Null:
		return append(dst, "null"...)
	case v.IsError():
		return appendJSONString(append(dst, "error:"...), v.Str, quoted)
	case v.Type == '%':
		return appendObject(dst, v, quoted)
	case emptyNames[v.Type] != "":
		dst = append(dst, '[')
		for i := range v.Elems {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = appendJSON(dst, &v.Elems[i], quoted)
		}
		return append(dst, ']')
	case isText(v):
		return appendJSONString(dst, v.Str, quoted)
	}
	return appendScalar(dst, v, "true", "false")
}

// appendObject appends a map. The names of a JSON object are strings, so other keys get quotes.
func appendObject(dst []byte, v *resp.Value, quoted bool) []byte {
	dst = append(dst, '{')
	for i := 0; i < len(v.Elems); i += 2 {
		if i > 0 {
			dst = append(dst, ',')
		}
		key := appendJSON(nil, &v.Elems[i], quoted)
		if isText(&v.Elems[i]) || v.Elems[i].IsError() {
			dst = append(dst, key...)
		} else {
			dst = append(append(append(dst, '"'), key...), '"')
		}
		dst = appendJSON(append(dst, ':'), &v.Elems[i+1], quoted)
	}
	return append(dst, '}')
}

var jsonEscapes = map[byte]string{'\\': `\\`, '"': `\"`, '\n': `\n`, '\f': `\f`, '\r': `\r`, '\t': `\t`, '\b': `\b`}

// appendJSONString appends a string. Its bytes from 0x80 on stay as they are, valid UTF-8 or not;
// if quoted is set, the string is first written with the escapes of package quote, so that only
// ASCII is left.
func appendJSONString(dst, s []byte, quoted bool) []byte {
	if quoted {
		// COMPAT: cli-quoted-json: a quote in the text is escaped once more, so that the result is JSON.
		text := quote.Append(nil, s)
		return appendJSONString(dst, text[1:len(text)-1], false)
	}
	const digits = "0123456789abcdef"
	dst = append(dst, '"')
	for _, c := range s {
		if escape := jsonEscapes[c]; escape != "" {
			dst = append(dst, escape...)
		} else if c < ' ' {
			dst = append(dst, '\\', 'u', '0', '0', digits[c>>4], digits[c&15])
		} else {
			dst = append(dst, c)
		}
	}
	return append(dst, '"')
}
