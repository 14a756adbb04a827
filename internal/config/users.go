package config

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"golang.org/x/crypto/bcrypt"
)

const (
	// maxPasswords is how many passwords a user may have: the old and the new one.
	maxPasswords = 2
	// maxHashCost is the highest accepted bcrypt cost. With a higher cost, a check would take longer
	// than a call may last.
	maxHashCost      = 14
	maxUserNameBytes = 253

	acceptedUserName = `1 to 253 bytes without ":" or control characters`
)

// unsupportedHash matches the password hashes and htpasswd lines that tools write, except a bare bcrypt
// hash. Treated as a plain password, such a value would lock its user out and admit anybody who can
// read the file.
var unsupportedHash = regexp.MustCompile(`^(?:[^:\s]+:)?(?:\$(?:apr1|1|2x?|5|6|7|g?y|sha1|argon2\w*|scrypt|pbkdf2[\w-]*)\$\S+\$\S{20,}|` +
	`\{(?:S?SHA\d*|S?MD5|CRYPT|bcrypt)\}\S{13,})$|^[^:\s]+:\$2[aby]\$\d\d\$\S{53}$`)

// IsHash reports whether a password is given by its bcrypt hash.
func (s Secret) IsHash() bool {
	return strings.HasPrefix(string(s), "$2a$") || strings.HasPrefix(string(s), "$2b$") || strings.HasPrefix(string(s), "$2y$")
}

// singleUser has the values of the keys username and password.
type singleUser struct {
	name      string
	passwords []Secret
}

// basicKeys returns the keys of the type basic.
func (a *Auth) basicKeys(user *singleUser) table {
	return table{{
		name: "users", decode: optional(users(&a.Users)),
		byDefault: "none",
		meaning: "with `basic`: `{NAME: PASSWORD}`. A password is plain text or a bcrypt hash (`htpasswd -B`), " +
			"or a list of two during a change",
	}, {
		name: "username", decode: validStr(&user.name, validUserName, acceptedUserName),
		byDefault: "none", meaning: "with `basic`: the name of a single user",
	}, {
		name: "password", decode: passwordList(&user.passwords),
		byDefault: "none", meaning: "with `basic`: the password of `username`",
	}}
}

// addUser adds the single user that upstream's files define with username and password. It requires at
// least one user.
func (o object) addUser(a *Auth, name string, passwords []Secret) {
	if !o.hasValue("users") || o.has("username") || o.has("password") {
		o.require("username", "a string; or users: {NAME: PASSWORD}")
		o.require("password", "a string")
	}
	if _, twice := a.Users[name]; twice {
		o.keys["username"].Fail("this user is also one of users: accepted: each user once")
		return
	}
	if name != "" {
		if a.Users == nil {
			a.Users = map[string][]Secret{}
		}
		a.Users[name] = passwords
	}
}

// users decodes a map from user names to one or two passwords.
func users(to *map[string][]Secret) decodeFunc {
	return func(v value) {
		o := v.readObject()
		v.Problems = append(v.Problems, o.syntaxProblems...)
		found := make(map[string][]Secret, len(o.keys))
		for _, name := range o.keyOrder {
			if !validUserName(name) {
				o.keys[name].Fail("no user can have this name: accepted: " + acceptedUserName)
				continue
			}
			var passwords []Secret
			passwordList(&passwords)(o.keys[name])
			found[name] = passwords
		}
		if o.isMap && len(o.keyOrder) == 0 {
			v.Fail("no users: accepted: NAME: PASSWORD")
		}
		*to = found
	}
}

func validUserName(name string) bool {
	return name != "" && len(name) <= maxUserNameBytes && !strings.Contains(name, ":") && !strings.ContainsFunc(name, unicode.IsControl)
}

// passwordList decodes one password, or a list of the old and the new password during a change.
func passwordList(to *[]Secret) decodeFunc {
	return func(v value) {
		if _, single := v.Text(); single {
			password(to)(v)
			return
		}
		before := len(v.Problems)
		v.list("a password, or a list of two", password(to))
		if n := len(v.Node.Content); len(v.Problems) == before && (n == 0 || n > maxPasswords) {
			v.Fail(fmt.Sprintf("%d passwords: accepted: a password, or a list of two", n))
		}
	}
}

// password decodes a plain password or a bcrypt hash, and appends it to the list.
func password(to *[]Secret) decodeFunc {
	return func(v value) {
		var text Secret
		secret(&text)(v)
		if unsupportedHash.MatchString(text.Reveal()) {
			v.Fail(fmt.Sprintf(`value %s: a hash that cannot be verified, or a whole line of htpasswd: accepted: a password, `+
				`or a bcrypt hash, as "htpasswd -B" writes it behind the colon`, hidden))
			return
		}
		if text.IsHash() {
			cost, err := bcrypt.Cost([]byte(text))
			if err != nil || cost > maxHashCost {
				v.Fail(fmt.Sprintf("value %s: accepted: a password, or a whole bcrypt hash with a cost of at most %d", hidden, maxHashCost))
				return
			}
		}
		*to = append(*to, text)
	}
}
