package login

import (
	"testing"

	"github.com/go-jose/go-jose/v4"

	"github.com/slim-cp/slim-cp/internal/config"
)

func TestKeysAndPasswordsWithAByteOrderMark(t *testing.T) {
	const mark, secret = "\ufeff", "0123456789abcdef0123456789abcdef"
	keyOf := func(algorithm, format, data string) config.Auth {
		return config.Auth{Type: config.AuthJWT, JWT: config.JWT{
			Audience: []string{"slim-cp"}, Key: config.JWTKey{Algorithm: algorithm, Format: format, Data: config.Secret(data)},
		}}
	}
	bearer := func(key any, algorithm jose.SignatureAlgorithm) string {
		return token(t, key, algorithm, "", map[string]any{"aud": "slim-cp"})
	}
	key := newKey(t)
	users := config.Auth{Type: config.AuthBasic, Users: map[string][]config.Secret{"plain": {"word"}, "hashed": {hashed(t, "word")}}}
	for name, test := range map[string]struct {
		settings config.Auth
		header   string
	}{
		"our secret":   {keyOf("HS256", "", mark+secret+"\r\n"), bearer([]byte(secret), jose.HS256)},
		"their secret": {keyOf("HS256", "", secret), bearer([]byte(mark+secret+"\r\n"), jose.HS256)},
		"PEM":          {keyOf("ES256", "", mark+string(publicPEM(t, key))), bearer(key, jose.ES256)},
		"JWKS":         {keyOf("ES256", "jwks", mark+setOf(t, jose.JSONWebKey{Key: key.Public()})), bearer(key, jose.ES256)},
		"password":     {users, basic("plain", mark+"word\r\n")},
		"hash":         {users, basic("hashed", mark+"word\r\n")},
	} {
		t.Run(name, func(t *testing.T) { wantLogin(t, name, newLogin(t, test.settings), test.header, nil) })
	}
}

func TestExpiredTokenIsToldInPlainWords(t *testing.T) {
	const secret = "0123456789abcdef0123456789abcdef"
	login := newLogin(t, config.Auth{Type: config.AuthJWT, JWT: config.JWT{Key: config.JWTKey{Algorithm: "HS256", Data: secret}}})
	_, err := login.Caller(with(t.Context(), "127.0.0.1", token(t, []byte(secret), jose.HS256, "", map[string]any{"exp": 60})))
	if want := "login refused: the token expired at 1970-01-01T00:01:00Z"; err == nil || err.Error() != want {
		t.Errorf("%v, want %s", err, want)
	}
}
