package dataplane

import (
	"sync"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// maxCachedNames bounds a nameCache, which starts anew when it is full.
const maxCachedNames = 100_000

// nameCache lets the nodes of a network share one copy of each name, and its encoding.
type nameCache struct {
	mu      sync.RWMutex
	shared  map[identity]*dataplanepb.Name
	encoded map[*dataplanepb.Name][]byte
}

// share returns the shared copy of a name that has both its parts.
func (c *nameCache) share(name *dataplanepb.Name) *dataplanepb.Name {
	id := identityOf(name)
	c.mu.Lock()
	defer c.mu.Unlock()
	if shared, ok := c.shared[id]; ok {
		return shared
	}
	if c.shared == nil || len(c.shared) == maxCachedNames {
		c.shared, c.encoded = map[identity]*dataplanepb.Name{}, map[*dataplanepb.Name][]byte{}
	}
	c.shared[id], c.encoded[name] = name, encode(name)
	return name
}

func (c *nameCache) encode(name *dataplanepb.Name) []byte {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if encoded, ok := c.encoded[name]; ok {
		return encoded
	}
	return encode(name)
}
