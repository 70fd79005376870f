//kvorum:also race memdebug

package all_test

import (
	"strings"
	"testing"

	"kvorum/command/all"
	"kvorum/engine/enginetest"
)

// hot are the requests of each family whose handlers must not allocate.
var hot = map[string]enginetest.Hot{
	"bitcmd": {
		Fill: []string{
			"MSET key:# abcdefghijklmnop int:# 12345",
			"SETBIT large:# 159999 1",
		},
		Requests: map[string]string{
			"SETBIT":            "SETBIT key:# 5 1\nSETBIT key:# 5 0",
			"SETBIT same":       "SETBIT key:# 100 0",
			"SETBIT blob":       "SETBIT large:# 100000 1\nSETBIT large:# 100000 0",
			"SETBIT grows":      "SETBIT grow:# 800 1\nDEL grow:#",
			"SETBIT error":      "SETBIT key:# -1 1",
			"GETBIT":            "GETBIT key:# 5",
			"GETBIT int":        "GETBIT int:# 5",
			"GETBIT absent":     "GETBIT absent:# 5",
			"BITCOUNT":          "BITCOUNT key:#",
			"BITCOUNT blob":     "BITCOUNT large:# 3 -3",
			"BITCOUNT int":      "BITCOUNT int:# 0 -1 BIT",
			"BITPOS":            "BITPOS large:# 1",
			"BITPOS range":      "BITPOS key:# 0 1 100 BIT",
			"BITOP":             "BITOP AND dest:# key:# large:#",
			"BITOP NOT":         "BITOP NOT dest:# key:#",
			"BITFIELD":          "BITFIELD key:# INCRBY u5 ##3 1 GET i7 9 OVERFLOW SAT SET u8 3 999",
			"BITFIELD_RO":       "BITFIELD_RO key:# GET u5 0 GET i7 9",
			"BITFIELD 16 reads": "BITFIELD key:#" + strings.Repeat(" GET u8 1", 16),
		},
	},
	"sketchcmd": {
		Fill: []string{"BF.ADD bf:# a\nCF.ADD cf:# a\nCMS.INITBYDIM cms:# 10 3\nTOPK.RESERVE topk:# 3\nTDIGEST.CREATE td:#\nTDIGEST.ADD td:# 1 2 3"},
		Requests: map[string]string{
			"BF.ADD":           "BF.ADD bf:0 item#",
			"BF.EXISTS":        "BF.EXISTS bf:# a",
			"BF.MEXISTS":       "BF.MEXISTS bf:# a b c",
			"CF.ADD":           "CF.ADD cf:# b\nCF.DEL cf:# b",
			"CF.EXISTS":        "CF.EXISTS cf:# a",
			"CMS.INCRBY":       "CMS.INCRBY cms:# a 1",
			"CMS.QUERY":        "CMS.QUERY cms:# a",
			"TOPK.ADD":         "TOPK.ADD topk:# a b c d",
			"TDIGEST.ADD":      "TDIGEST.ADD td:# 1.5",
			"TDIGEST.QUANTILE": "TDIGEST.QUANTILE td:# 0.5",
		},
	},
	"jsoncmd": {
		Fill: []string{
			`JSON.SET j:# $ {"n":1,"x":0.5,"on":true,"s":"text","a":[1,2]}`,
			`JSON.MERGE large $ {"member#":{"n":1,"a":[1,2],"text":"of-a-document-that-is-a-tree"}}`,
		},
		Requests: map[string]string{
			"SET":             `JSON.SET other:# $ {"a":[1,2.50,"é"],"b":{"c":null}}`,
			"SET path":        `JSON.SET j:# $.s "text#"` + "\n" + `JSON.SET large .member#.n #`,
			"SET and DEL":     "JSON.SET large $.new# 1\nJSON.DEL large $.new#",
			"GET":             "JSON.GET j:#\nJSON.GET large $",
			"GET path":        "JSON.GET j:# $..a[-1]\nJSON.GET large .member#.n",
			"MGET":            "JSON.MGET j:# large $.n",
			"NUMINCRBY":       "JSON.NUMINCRBY j:# $.x 0.25\nJSON.NUMINCRBY large $.member#.n 1",
			"TOGGLE":          "JSON.TOGGLE j:# $.on",
			"APPEND and POP":  "JSON.ARRAPPEND j:# $.a 3\nJSON.ARRPOP j:# $.a",
			"TYPE and ARRLEN": "JSON.TYPE j:# $.*\nJSON.ARRLEN j:# .a",
		},
	},
	"hashcmd": {
		Fill: []string{
			"HSET h:# f1 v f2 w n 1 x 0.5\nHSET t f# value",
			"HSET t g# value h# value i# value n 1",
			"HSET e:# f1 v f2 w n 1 x 0.5\nHEXPIRE e:# 1000 FIELDS 3 f1 n x",
			"HSET te f# value n 1\nHEXPIRE te 1000 FIELDS 1 f#",
		},
		Requests: map[string]string{
			"HGET":                 "HGET h:# f1",
			"HGET large":           "HGET t f#",
			"HGET absent":          "HGET h:# nosuch\nHGET none f",
			"HMGET":                "HMGET h:# f1 f2 nosuch",
			"HSET overwrite":       "HSET h:# f1 value#",
			"HSET large overwrite": "HSET t f# value#",
			"HSET and HDEL":        "HSET h:# new value\nHDEL h:# new",
			"HSET and HDEL large":  "HSET t new:# value\nHDEL t new:#",
			"HSET of a new key":    "HSET n:# f v g w\nHDEL n:# f g",
			"HSETNX":               "HSETNX h:# f1 v",
			"HEXISTS":              "HEXISTS t f#",
			"HLEN":                 "HLEN h:#",
			"HSTRLEN":              "HSTRLEN t f#",
			"HGETALL":              "HGETALL h:#",
			"HKEYS":                "HKEYS t",
			"HINCRBY":              "HINCRBY h:# n 1",
			"HINCRBY large":        "HINCRBY t n 1",
			"HINCRBYFLOAT":         "HINCRBYFLOAT h:# x 0.5",
			"HRANDFIELD":           "HRANDFIELD t\nHRANDFIELD h:#",

			"HGET timed":             "HGET e:# f1\nHGET e:# f2",
			"HGET timed large":       "HGET te f#",
			"HSET and HEXPIRE":       "HSET e:# f1 value#\nHEXPIRE e:# 1000 FIELDS 1 f1",
			"HSET and HEXPIRE large": "HSET te f# value#\nHEXPIRE te 1000 FIELDS 1 f#",
			"HEXPIRE again":          "HEXPIRE e:# 2000 FIELDS 2 f1 n\nHPEXPIRE te 2000000 FIELDS 1 f#",
			"HPERSIST":               "HPERSIST e:# FIELDS 1 n\nHEXPIRE e:# 1000 NX FIELDS 1 n",
			"HTTL":                   "HTTL e:# FIELDS 2 f1 f2\nHPEXPIRETIME te FIELDS 1 f#",
			"HINCRBY timed":          "HINCRBY e:# n 1",
			"HINCRBYFLOAT timed":     "HINCRBYFLOAT e:# x 0.5",
			"HGETALL timed":          "HGETALL e:#\nHKEYS te\nHLEN te\nHRANDFIELD te",
			"HDEL timed":             "HSET e:# new value\nHEXPIRE e:# 5 FIELDS 1 new\nHDEL e:# new",
			"past":                   "HSET e:# new value\nHEXPIRE e:# 0 FIELDS 1 new",
		},
	},
	"hllcmd": {
		Fill: []string{
			"PFADD one element:#\nPFADD h:# a b c\nPFADD dense element:#",
			"PFDEBUG TODENSE dense",
		},
		Requests: map[string]string{
			"PFADD sparse":   "PFADD one element:#",
			"PFADD many":     "PFADD h:# a b c d e f",
			"PFADD dense":    "PFADD dense element:#",
			"PFADD changes":  "SETRANGE one 16 \x7f\xff\nPFADD one element:#",
			"PFADD grows":    "SET h:# HYLL\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x80\x7f\xff\nPFADD h:# a b c d e f g h i j",
			"PFCOUNT":        "PFCOUNT one",
			"PFCOUNT anew":   "SETRANGE dense 15 \x80\nPFCOUNT dense",
			"PFCOUNT union":  "PFCOUNT one dense h:#",
			"PFMERGE sparse": "PFMERGE two one h:#",
			"PFMERGE dense":  "PFMERGE three dense h:#",
			"PFDEBUG":        "SET h:# HYLL\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x80\x7f\xff\nPFDEBUG TODENSE h:#",
		},
	},
	"keycmd": {
		Fill: []string{
			"SET key:# value\nSETEX ttl:# 1000 value",
		},
		Requests: map[string]string{
			"DEL absent":         "DEL absent:#",
			"DEL and back":       "DEL key:#\nSET key:# value",
			"UNLINK and back":    "UNLINK key:#\nSET key:# value",
			"DEL three":          "DEL a:# b:# c:#\nMSET a:# 1 b:# 2 c:# 3",
			"EXISTS":             "EXISTS key:#",
			"EXISTS three":       "EXISTS key:# absent:# ttl:#",
			"TYPE":               "TYPE key:#",
			"TOUCH":              "TOUCH key:# absent:#",
			"EXPIRE":             "EXPIRE ttl:# 1000",
			"EXPIRE GT":          "EXPIRE ttl:# 100000 XX GT",
			"EXPIRE deletes":     "EXPIRE key:# -1\nSET key:# value",
			"PEXPIREAT":          "PEXPIREAT ttl:# 33177117420123",
			"EXPIRE and PERSIST": "EXPIRE key:# 1000\nPERSIST key:#",
			"PERSIST":            "PERSIST key:#",
			"TTL":                "TTL ttl:#",
			"PTTL":               "PTTL ttl:#",
			"EXPIRETIME":         "EXPIRETIME ttl:#",
			"PEXPIRETIME":        "PEXPIRETIME ttl:#",
			"RENAME and back":    "RENAME key:# other:#\nRENAME other:# key:#",
			"MOVE refused":       "MOVE absent:# 1",
			"COPY":               "COPY key:# copy:# REPLACE",
			"OBJECT ENCODING":    "OBJECT ENCODING key:#",
			"RANDOMKEY":          "RANDOMKEY",
			"SCAN":               "SCAN 0 COUNT 10",
		},
	},
	"listcmd": {
		Fill: []string{
			"RPUSH list:# a b",
			strings.Repeat("RPUSH queue twenty-bytes-or-so:#\n", 19) + "RPUSH queue twenty-bytes-or-so:#",
		},
		Requests: map[string]string{
			"LPUSH":                  "LPUSH long value:#",
			"RPUSH":                  "RPUSH long value:#",
			"LPUSH and LPOP":         "LPUSH list:# value\nLPOP list:#",
			"RPUSH of a new, RPOP":   "RPUSH new:# value\nRPOP new:#",
			"RPUSH and LPOP":         "RPUSH queue value:#\nLPOP queue",
			"LPOP count":             "RPUSH list:# a b c\nLPOP list:# 3",
			"LMOVE":                  "RPUSH list:# value\nLMOVE list:# list:# LEFT RIGHT\nRPOP list:#",
			"LMPOP":                  "RPUSH list:# value\nLMPOP 1 list:# LEFT",
			"LINDEX":                 "LINDEX queue 500",
			"LSET":                   "LSET queue 500 value",
			"LLEN":                   "LLEN queue",
			"LINSERT and LREM":       "LINSERT list:# BEFORE a #\nLREM list:# 1 #",
			"LPOS":                   "LPOS list:# a",
			"LRANGE 100":             "LRANGE queue 0 99",
			"LRANGE 600":             "LRANGE queue 0 599",
			"RPUSH and LTRIM":        "RPUSH list:# b\nLTRIM list:# 0 1",
			"LRANGE from the middle": "LRANGE queue 300 310",
		},
	},
	// Nobody is subscribed here; package pubsub measures what a message costs.
	"pubsubcmd": {
		Requests: map[string]string{
			"PUBLISH":  "PUBLISH channel:# message",
			"SPUBLISH": "SPUBLISH channel:# message",
			"NUMSUB":   "PUBSUB NUMSUB channel:# other",
			"NUMPAT":   "PUBSUB NUMPAT",
		},
	},
	"setcmd": {
		Fill: []string{
			"SADD s:# a b c\nSADD i:# 1 2 3\nSADD t m# n# o# p#",
		},
		Requests: map[string]string{
			"SADD":                "SADD s:# a",
			"SADD int":            "SADD i:# 1",
			"SADD large":          "SADD t m#",
			"SADD and SREM":       "SADD s:# new\nSREM s:# new",
			"SADD and SREM int":   "SADD i:# 99\nSREM i:# 99",
			"SADD and SREM large": "SADD t new:#\nSREM t new:#",
			"SADD of a new key":   "SADD n:# a b\nSREM n:# a b",
			"SISMEMBER":           "SISMEMBER s:# a\nSISMEMBER i:# 7\nSISMEMBER t m#",
			"SMISMEMBER":          "SMISMEMBER t m# nosuch",
			"SCARD":               "SCARD t",
			"SPOP":                "SADD p:# a b c\nSPOP p:#",
			"SPOP int":            "SADD q:# 1 2 3\nSPOP q:#",
			"SPOP large":          "SPOP t\nSADD t m#",
			"SRANDMEMBER":         "SRANDMEMBER t\nSRANDMEMBER s:#\nSRANDMEMBER i:#",
			"SMEMBERS":            "SMEMBERS t\nSMEMBERS i:#",
			"SMOVE":               "SMOVE s:# d:# a\nSMOVE d:# s:# a",
		},
	},
	"strcmd": {
		Fill: []string{
			"MSET key:# value int:# 1 float:# 1.5 range:# abc app:# x grow:# x",
			"SETEX ttl:# 1000 value",
		},
		Requests: map[string]string{
			"GET":             "GET key:#",
			"GET int":         "GET int:#",
			"GET absent":      "GET absent:#",
			"SET":             "SET key:# value:#",
			"SET int":         "SET int:# #",
			"SET grows":       "SET grow:# #xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx",
			"SET shrinks":     "SET grow:# x",
			"SET EX":          "SET ttl:# value EX 1000",
			"SET NX":          "SET key:# value NX",
			"SET GET":         "SET key:# value GET",
			"SETNX":           "SETNX key:# value",
			"SETEX":           "SETEX ttl:# 1000 value",
			"GETSET":          "GETSET key:# value",
			"GETEX":           "GETEX ttl:# EX 1000",
			"INCR":            "INCR int:#",
			"INCRBY":          "INCRBY int:# 5",
			"DECR":            "DECR int:#",
			"INCRBYFLOAT":     "INCRBYFLOAT float:# 0.1",
			"APPEND":          "APPEND app:# x",
			"SETRANGE":        "SETRANGE range:# 10 x",
			"GETRANGE":        "GETRANGE key:# 1 3",
			"STRLEN":          "STRLEN key:#",
			"MGET":            "MGET key:# int:# absent:#",
			"MSET":            "MSET key:# value int:# 7",
			"MSETNX":          "MSETNX key:# value int:# 7",
			"SET 4 KiB":       "SET large:# " + strings.Repeat("x", 4096),
			"GETDEL and back": "GETDEL key:#\nSET key:# value",
		},
	},
	"streamcmd": {
		Fill: []string{
			"XADD s:# 1-1 f v\nXADD a:# 5-1 f v\nXADD p:# 6-1 f v\nXADD q:# 6-1 f v",
			"XGROUP CREATE p:# g 0\nXGROUP CREATE q:# g 0\nXADD p:# 7-1 f v\nXADD p:# 7-2 f v\nXADD p:# 7-3 f v",
		},
		Requests: map[string]string{
			"XADD":               "XADD s:# * field1 value field2 #",
			"XADD MAXLEN":        "XADD t:# MAXLEN 50 * field value",
			"XADD MAXLEN ~":      "XADD t:# MAXLEN ~ 50 * field value",
			"XADD seq":           "XADD a:# 5-* field value",
			"XLEN":               "XLEN s:#",
			"XRANGE":             "XRANGE s:# - + COUNT 10",
			"XREVRANGE":          "XREVRANGE s:# + - COUNT 1",
			"XREAD":              "XREAD COUNT 10 STREAMS s:# 0",
			"XREAD id":           "XREAD COUNT 10 STREAMS s:# 0-1",
			"XREAD nothing":      "XREAD STREAMS s:# $",
			"XREADGROUP and ack": "XADD p:# 7-* f v\nXREADGROUP GROUP g c STREAMS p:# >\nXACK p:# g 7-1 7-2\nXDEL p:# 7-1",
			"XREADGROUP history": "XREADGROUP GROUP g c COUNT 2 STREAMS p:# 0",
			"XREADGROUP NOACK":   "XADD q:# * f v\nXREADGROUP GROUP g c NOACK STREAMS q:# >",
			"XCLAIM":             "XCLAIM p:# g d 0 7-5\nXCLAIM p:# g c 0 7-5",
			"XAUTOCLAIM":         "XAUTOCLAIM p:# g d 0 0 COUNT 2",
			"XPENDING":           "XPENDING p:# g",
			"XPENDING range":     "XPENDING p:# g - + 2 c",
			"XTRIM":              "XADD t:# * f v\nXTRIM t:# MAXLEN 5",
			"XINFO STREAM":       "XINFO STREAM s:#",
		},
	},
	"zsetcmd": {
		Fill: []string{
			"ZADD small:# 1 a 1 b",
			"ZADD board # member:# # other:1# # other:2# # other:3# # other:4# # other:5# # other:6#",
		},
		Requests: map[string]string{
			"ZADD":              "ZADD board # member:#",
			"ZADD moves":        "ZADD board 1 mover\nZADD board 100 mover",
			"ZADD and ZREM":     "ZADD board 7 new:#\nZREM board new:#",
			"ZADD packed":       "ZADD small:# 1 a\nZADD small:# 2 a",
			"ZADD new, ZPOPMIN": "ZADD new:# 1 a\nZPOPMIN new:#",
			"ZADD GT CH":        "ZADD board GT CH # member:#",
			"ZINCRBY":           "ZINCRBY board 0.5 member:#",
			"ZSCORE":            "ZSCORE board member:#",
			"ZSCORE packed":     "ZSCORE small:# b",
			"ZRANK":             "ZRANK board member:# WITHSCORE",
			"ZPOPMIN":           "ZADD board -5 first\nZPOPMIN board",
			"ZPOPMAX":           "ZADD board 1000 last\nZPOPMAX board 1",
			"ZMPOP":             "ZADD board -5 first\nZMPOP 1 board MIN",
			"ZRANGE":            "ZRANGE board 10 30 WITHSCORES",
			"ZRANGEBYSCORE":     "ZRANGEBYSCORE board 10 20 LIMIT 0 10",
			"ZREVRANGEBYSCORE":  "ZREVRANGEBYSCORE board 20 10",
			"ZCOUNT":            "ZCOUNT board 10 (20",
			"ZRANGEBYLEX":       "ZRANGEBYLEX small:# [a [b",
			"ZRANDMEMBER":       "ZRANDMEMBER board",
			"ZREMRANGEBYRANK":   "ZADD board -5 first\nZREMRANGEBYRANK board 0 0",
			"ZREMRANGEBYSCORE":  "ZADD board -5 first\nZREMRANGEBYSCORE board -5 -5",
			"ZCARD":             "ZCARD board",
			"ZSCAN":             "ZSCAN board 0 COUNT 5",
			"ZSCAN packed":      "ZSCAN small:# 0",
		},
	},
}

func TestHotCommandsDoNotAllocate(t *testing.T) {
	for family, h := range hot {
		t.Run(family, func(t *testing.T) {
			h.Families = all.Families()
			h.Gate(t)
		})
	}
}

func TestHotCommandsOnPressedNodesDoNotAllocate(t *testing.T) {
	pressed := hot["listcmd"]
	pressed.Families, pressed.Depth = all.Families(), 1
	pressed.Gate(t)
}

func BenchmarkServe(b *testing.B) {
	for family, h := range hot {
		b.Run(family, func(b *testing.B) {
			h.Families = all.Families()
			h.Bench(b)
		})
	}
}
