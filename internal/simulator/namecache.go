package simulator

import (
	"sync"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// maxCachedNames bounds a nameCache, which is emptied when it is full.
const maxCachedNames = 100_000

// nameCache lets the nodes of a network share one copy of each name, and its encoding.
type nameCache struct {
	mu       sync.RWMutex
	interned map[nameIdentity]*dataplanepb.Name
	encoded  map[*dataplanepb.Name][]byte
}

// intern returns the shared copy of a name, which must have both its hashed and its text form.
func (c *nameCache) intern(name *dataplanepb.Name) *dataplanepb.Name {
	id := identityOf(name)
	c.mu.Lock()
	defer c.mu.Unlock()
	if shared, ok := c.interned[id]; ok {
		return shared
	}
	if c.interned == nil || len(c.interned) == maxCachedNames {
		c.interned, c.encoded = map[nameIdentity]*dataplanepb.Name{}, map[*dataplanepb.Name][]byte{}
	}
	c.interned[id], c.encoded[name] = name, marshalProto(asListed(name))
	return name
}

// encode returns a name as a route list has it.
func (c *nameCache) encode(name *dataplanepb.Name) []byte {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if encoded, ok := c.encoded[name]; ok {
		return encoded
	}
	return marshalProto(asListed(name))
}
