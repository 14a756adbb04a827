package config

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"golang.org/x/crypto/bcrypt"
)

const (
	// maxPasswords is how many a user may have: the old and the new one.
	maxPasswords = 2
	// maxHashCost is that of a bcrypt hash. A higher one takes longer than a call may.
	maxHashCost = 14
	maxUserName = 253

	acceptedUserName = `1 to 253 bytes without ":" or control characters`
)

// otherHash matches what tools write for a password, except a bcrypt hash alone. Taken for a
// plain password, it would lock its user out and let in whoever reads the file.
var otherHash = regexp.MustCompile(`^(?:[^:\s]+:)?(?:\$(?:apr1|1|2x?|5|6|7|g?y|sha1|argon2\w*|scrypt|pbkdf2[\w-]*)\$\S+\$\S{20,}|` +
	`\{(?:S?SHA\d*|S?MD5|CRYPT|bcrypt)\}\S{13,})$|^[^:\s]+:\$2[aby]\$\d\d\$\S{53}$`)

// IsHash reports whether a password is given by its bcrypt hash.
func (s Secret) IsHash() bool {
	return strings.HasPrefix(string(s), "$2a$") || strings.HasPrefix(string(s), "$2b$") || strings.HasPrefix(string(s), "$2y$")
}

// addUser adds the one user of upstream's files, and wants at least one.
func (o object) addUser(a *Auth, name string, passwords []Secret) {
	if !o.given("users") || o.has("username") || o.has("password") {
		o.require("username", "a string; or users: {NAME: PASSWORD}")
		o.require("password", "a string")
	}
	if _, twice := a.Users[name]; twice {
		o.keys["username"].fail("this user is also one of users: accepted: each user once")
		return
	}
	if name != "" {
		if a.Users == nil {
			a.Users = map[string][]Secret{}
		}
		a.Users[name] = passwords
	}
}

// users decodes a map of names to one password or two.
func users(to *map[string][]Secret) decode {
	return func(v value) {
		o := v.readObject()
		v.problems = append(v.problems, o.faults...)
		found := make(map[string][]Secret, len(o.keys))
		for _, name := range o.order {
			if !validUserName(name) {
				o.keys[name].fail("no user can have this name: accepted: " + acceptedUserName)
				continue
			}
			var passwords []Secret
			passwordList(&passwords)(o.keys[name])
			found[name] = passwords
		}
		if o.valid && len(o.order) == 0 {
			v.fail("no users: accepted: NAME: PASSWORD")
		}
		*to = found
	}
}

func validUserName(name string) bool {
	return name != "" && len(name) <= maxUserName && !strings.Contains(name, ":") && !strings.ContainsFunc(name, unicode.IsControl)
}

// passwordList decodes a password, or a list of those that are valid while one replaces
// the other.
func passwordList(to *[]Secret) decode {
	return func(v value) {
		if _, single := v.text(); single {
			password(to)(v)
			return
		}
		before := len(v.problems)
		v.list("a password, or a list of two", password(to))
		if n := len(v.node.Content); len(v.problems) == before && (n == 0 || n > maxPasswords) {
			v.fail(fmt.Sprintf("%d passwords: accepted: a password, or a list of two", n))
		}
	}
}

// password adds one that is plain or a bcrypt hash.
func password(to *[]Secret) decode {
	return func(v value) {
		var text Secret
		secret(&text)(v)
		if otherHash.MatchString(text.Reveal()) {
			v.fail(fmt.Sprintf(`value %s: a hash that cannot be verified, or a whole line of htpasswd: accepted: a password, `+
				`or a bcrypt hash, as "htpasswd -B" writes it behind the colon`, hidden))
			return
		}
		if text.IsHash() {
			cost, err := bcrypt.Cost([]byte(text))
			if err != nil || cost > maxHashCost {
				v.fail(fmt.Sprintf("value %s: accepted: a password, or a whole bcrypt hash with a cost of at most %d", hidden, maxHashCost))
				return
			}
		}
		*to = append(*to, text)
	}
}
