package login

import (
	"crypto/ed25519"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/go-jose/go-jose/v4"
)

// maxPathBytes bounds the dotted path of a nested claim.
const maxPathBytes = 512

// texts returns the values of claims by their names, and those of nested claims by their
// dotted paths. Of two claims with one path the less nested one counts.
func texts(all map[string]any) map[string][]string {
	type object struct {
		prefix  string
		members map[string]any
	}
	found := make(map[string][]string, len(all))
	for queue := []object{{"", all}}; len(queue) > 0; queue = queue[1:] {
		prefix, members := queue[0].prefix, queue[0].members
		for _, name := range slices.Sorted(maps.Keys(members)) {
			path := prefix + name
			if _, taken := found[path]; !taken {
				found[path] = valuesOf(members[name])
			}
			if nested, ok := members[name].(map[string]any); ok && len(path) < maxPathBytes {
				queue = append(queue, object{path + ".", nested})
			}
		}
	}
	for _, name := range []string{"scope", "scp"} { // OAuth puts scopes into one text.
		if text, ok := all[name].(string); ok {
			found[name] = append(found[name], strings.Fields(text)...)
		}
	}
	return found
}

// valuesOf returns a value, or the values of a list, as a file would spell them.
func valuesOf(claim any) (values []string) {
	list, ok := claim.([]any)
	if !ok {
		list = []any{claim}
	}
	for _, value := range list {
		switch value := value.(type) {
		case string:
			values = append(values, value)
		case bool:
			values = append(values, strconv.FormatBool(value))
		case float64:
			if value > -1<<53 && value < 1<<53 { // Larger numbers were rounded, maybe to somebody else's.
				values = append(values, strconv.FormatFloat(value, 'f', -1, 64))
			}
		}
	}
	return values
}

// owns reports whether a subject is the id of a key, or the did:key of an Ed25519 key.
func owns(key jose.JSONWebKey, subject string) bool {
	public, ok := key.Key.(ed25519.PublicKey)
	return subject != "" && subject == key.KeyID || ok && subject == didKey(public)
}

// didKey encodes a key behind its multicodec prefix in base58btc.
func didKey(public ed25519.PublicKey) string {
	const alphabet = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"
	var text []byte
	rest, base, digit := new(big.Int).SetBytes(append([]byte{0xed, 0x01}, public...)), big.NewInt(int64(len(alphabet))), new(big.Int)
	for rest.Sign() > 0 {
		rest.DivMod(rest, base, digit)
		text = append(text, alphabet[digit.Int64()])
	}
	slices.Reverse(text)
	return "did:key:z" + string(text)
}
