package rdb

// The search modules of Redis and Valkey save their indexes outside of the keys, as data of a module (KindModule).
// Redis may write such data also if it has no index.

// searchModules has, by the name of a search module's type, how many unsigned parts precede the number of its indexes.
// Valkey's number also counts the section with the indexes of the whole cluster.
var searchModules = map[string]int{"ft_index0": 0, "Vk-Search": 1}

// skipModuleAux skips the data of a module, and reports whether they are search indexes.
func (in *input) skipModuleAux(name []byte) (indexes bool) {
	if before, ok := searchModules[string(name)]; ok {
		for range before {
			in.moduleUint()
		}
		indexes = in.moduleUint() > 0
	}
	in.skipModule()
	return indexes
}
