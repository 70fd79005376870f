package rdb

import (
	"kvorum/data/mem"
	"kvorum/data/object"
)

// This file says how the values of each data type leave and enter the server: in RDB files, payloads,
// replication and slot migration, as commands in an AOF, and as a digest. CONTRIBUTING.md has the
// steps to add a type. The rows have no field names, so that the compiler asks for every field.

// codec reads the records of one data type. The Form is passed by value, so that it does not escape.
type codec interface {
	// typeOf returns the RDB type in which a value is written, which needs a row in formats.
	typeOf(f Form, rec mem.Handle) byte
	// stage appends the frames of a whole value. It calls f.part between two elements or nodes.
	stage(f Form, dst []byte, rec mem.Handle) []byte
	// digest adds the contents of a value to d, in a way that does not depend on the encoding.
	digest(d *Digest, rec mem.Handle)
}

type codecRow struct {
	codec
	redisType int // number of the type in Redis, which is part of a digest
}

var codecs = [...]codecRow{
	object.String: {stringCodec{}, 0},
	object.List:   {listCodec{}, 1},
	object.Set:    {setCodec{}, 2},
	object.ZSet:   {zsetCodec{}, 3},
	object.Hash:   {hashCodec{}, 4},
	object.Stream: {streamCodec{}, 6},

	object.Bloom:    {sketchCodec{}, redisModuleType},
	object.Cuckoo:   {sketchCodec{}, redisModuleType},
	object.CountMin: {sketchCodec{}, redisModuleType},
	object.TopK:     {sketchCodec{}, redisModuleType},
	object.TDigest:  {sketchCodec{}, redisModuleType},
	object.JSON:     {jsonCodec{}, redisModuleType},
}

// This line does not compile if a data type has no row in codecs.
var _ [object.TypeCount]codecRow = codecs

// format is an RDB type: one way in which values stand in a file. Its functions get its number as t.
type format struct {
	name string // what redis-check-rdb or valkey-check-rdb prints; "" if no type has the number
	// skip passes a value, and reports whether it reached the end of the value before the offset limit.
	skip func(in *input, t byte, limit int64) (whole bool)
	// build makes the record of a value. If in has an error afterwards the record may be 0 or
	// incomplete, and the caller frees it.
	build func(b *Builder, in *input, to target, t byte) mem.Handle
	// commands is nil if a Form with VersionMax never writes the type.
	commands *rewriter
}

var formats = [256]format{
	typeString: {"string", (*input).skipSingle, (*Builder).buildString, &stringCommands},

	typeList:        {"list-linked", (*input).skipElements, (*Builder).buildList, &plainListCommands},
	typeListZiplist: {"list-ziplist", (*input).skipSingle, (*Builder).buildListZiplist, nil},
	typeQuicklist:   {"quicklist", (*input).skipElements, (*Builder).buildQuicklist, nil},
	typeQuicklist2:  {"quicklist-v2", (*input).skipElements, (*Builder).buildQuicklist, &listCommands},

	typeSet:           {"set-hashtable", (*input).skipElements, (*Builder).buildSet, &setCommands},
	typeIntset:        {"set-intset", (*input).skipSingle, (*Builder).buildIntset, &intsetCommands},
	typeSetListpack:   {"set-listpack", (*input).skipSingle, (*Builder).buildPacked, &packedSetCommands},
	typeSetPackExpiry: {"set-listpack-md", (*input).skipPackedExpiry, (*Builder).buildPackedExpiry, nil},
	typeSetExpiry:     {"set-hashtable-md", (*input).skipElements, (*Builder).buildSet, nil},

	typeZSet:         {"zset-v1", (*input).skipElements, (*Builder).buildZSet, nil},
	typeZSet2:        {"zset-v2", (*input).skipElements, (*Builder).buildZSet, &zsetCommands},
	typeZSetZiplist:  {"zset-ziplist", (*input).skipSingle, (*Builder).buildPacked, nil},
	typeZSetListpack: {"zset-listpack", (*input).skipSingle, (*Builder).buildPacked, &packedZSetCommands},

	typeHash:              {"hash-hashtable", (*input).skipElements, (*Builder).buildHash, &hashCommands},
	typeZipmap:            {"hash-zipmap", (*input).skipSingle, (*Builder).buildPacked, nil},
	typeHashZiplist:       {"hash-ziplist", (*input).skipSingle, (*Builder).buildPacked, nil},
	typeHashListpack:      {"hash-listpack", (*input).skipSingle, (*Builder).buildPacked, &packedHashCommands},
	typeHashExpiryOld:     {"hash-hashtable-md-pre-release", (*input).skipElements, (*Builder).buildTimed, nil},
	typeHashPackExpiryOld: {"hash-listpack-md-pre-release", (*input).skipSingle, (*Builder).buildPacked, nil},
	typeHashExpiry:        {"hash-hashtable-md", (*input).skipElements, (*Builder).buildTimed, &timedCommands},
	typeHashPackExpiry:    {"hash-listpack-md", (*input).skipPackedExpiry, (*Builder).buildPackedExpiry, &packedTimedCommands},
	typeHashExpiryLast:    {"hash-volatile-items", (*input).skipElements, (*Builder).buildExpiryLast, nil},
	// Files have only the two that refer to a template, and the Scanner turns them into the others: template.go.
	typeNamedPack:    {"hash-template-listpack", (*input).skipUnknown, (*Builder).buildNamed, nil},
	typeNamed:        {"hash-template-array", (*input).skipUnknown, (*Builder).buildNamed, nil},
	typeNamedPackRef: {"hash-template-listpack", (*input).skipUnknown, (*Builder).refuse, nil},
	typeNamedRef:     {"hash-template-array", (*input).skipUnknown, (*Builder).refuse, nil},

	typeStream1: {"stream", (*input).skipStream, (*Builder).buildStream, nil},
	typeStream2: {"stream-v2", (*input).skipStream, (*Builder).buildStream, nil},
	typeStream3: {"stream-v3", (*input).skipStream, (*Builder).buildStream, &streamCommands},
	typeStream4: {"stream-v4", (*input).skipStream, (*Builder).buildStream, nil},
	typeStream5: {"stream-v5", (*input).skipStream, (*Builder).buildStream, &streamCommands},

	// The types of all modules: module.go.
	typeModule: {"module-value", (*input).skipModuleValue, (*Builder).buildModule, &moduleCommands},

	// Types that kvorum does not have: unsupported.go.
	typeModuleOld: {"module-pre-release", (*input).skipUnknown, (*Builder).refuse, nil},
	typeArray:     {"array", (*input).skipLacking, (*Builder).refuse, nil},
	typeBitmap:    {"bitmap", (*input).skipLacking, (*Builder).refuse, nil},
	typeRate:      {"gcra", (*input).skipLacking, (*Builder).refuse, nil},
	typePathHash:  {"path-hash", (*input).skipLacking, (*Builder).refuse, nil},
}
