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

// flattenClaims maps the name of each claim, and the dotted path of each nested claim, to its values.
// If two claims have the same path, the less nested claim wins.
func flattenClaims(all map[string]any) map[string][]string {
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
				found[path] = claimValues(members[name])
			}
			if nested, ok := members[name].(map[string]any); ok && len(path) < maxPathBytes {
				queue = append(queue, object{path + ".", nested})
			}
		}
	}
	for _, name := range []string{"scope", "scp"} { // OAuth puts all scopes into one string.
		if text, ok := all[name].(string); ok {
			found[name] = append(found[name], strings.Fields(text)...)
		}
	}
	return found
}

// claimValues returns a claim's value, or the values of a list, as strings in the form used in the
// configuration file.
func claimValues(claim any) (values []string) {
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
			if value > -1<<53 && value < 1<<53 { // Skip larger numbers: float64 has rounded them, so they might match another caller's value.
				values = append(values, strconv.FormatFloat(value, 'f', -1, 64))
			}
		}
	}
	return values
}

// subjectOwnsKey reports whether the subject equals the key's id, or the did:key of an Ed25519 key.
func subjectOwnsKey(key jose.JSONWebKey, subject string) bool {
	public, ok := key.Key.(ed25519.PublicKey)
	return subject != "" && subject == key.KeyID || ok && subject == didKey(public)
}

// didKey returns the did:key of a public key: its multicodec prefix and its bytes, in base58btc.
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
