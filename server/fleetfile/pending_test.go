package fleetfile

import (
	"strings"
	"testing"
)

const (
	empty     = ""
	apiShared = "topology: {registration_auth: {type: shared_secret, secrets: {a: " + secret + "}}}"
	apiOther  = "topology: {registration_auth: {type: shared_secret, secrets: {b: " + secret + "}}}"
)

// TestFileThatTakesTooMuchAwayIsPending: what is active stays when the changed file
// ends the authentication of nodes or the whole topology, however it is presented.
func TestFileThatTakesTooMuchAwayIsPending(t *testing.T) {
	for name, c := range map[string]struct{ before, after, lost string }{
		"the file is empty":                  {none, empty, "it removes the whole topology"},
		"the topology is empty":              {none, "topology: {}", "it removes the whole topology"},
		"no authentication":                  {apiShared, empty, "it changes registration_auth from shared_secret to none"},
		"a secret is dropped":                {apiShared, apiOther, "it ends the sessions and links of nodes: a/n"},
		"no authentication and no topology":  {shared, empty, "it removes the whole topology; it changes registration_auth from shared_secret to none"},
		"no authentication, with a topology": {shared, none, "it changes registration_auth from shared_secret to none"},
	} {
		present := map[string]func(*replicatedState) *replica{
			"SIGHUP": func(s *replicatedState) *replica {
				r := s.boot("one", c.before)
				s.register("a")
				r.file = c.after
				r.Reload(t.Context())
				return r
			},
			"start": func(s *replicatedState) *replica {
				s.boot("one", c.before)
				s.register("a")
				return s.boot("one", c.after)
			},
		}
		for how, ask := range present {
			t.Run(name+", "+how, func(t *testing.T) {
				s := newState(t)
				r := ask(s)
				s.wantActive(c.before)
				if strings.Contains(r.log.String(), "file reloaded") {
					t.Error("the log says that the file is taken over")
				}
				r.wantLog("[ERROR]", c.lost, "topology apply --force")
				if note := r.Note(); !strings.HasPrefix(note, "pending: ") || !strings.Contains(note, c.lost) {
					t.Errorf("note %q", note)
				}
				if r.OtherAuth() {
					t.Error("nodes are not let in, and nothing has changed for them")
				}
				// It does not come with the next start either.
				again := s.boot("one", c.after)
				s.wantActive(c.before)
				if !strings.HasPrefix(again.Note(), "pending: ") {
					t.Errorf("after a start: note %q", again.Note())
				}
				s.topologyApply(c.after) // as with --force
				if note := again.Note(); note != "" {
					t.Errorf("forced: note %q", note)
				}
				if again.OtherAuth() {
					t.Error("forced: nodes are not let in")
				}
			})
		}
	}
}

func TestFileThatTakesNothingAwayByAccidentIsActive(t *testing.T) {
	for name, c := range map[string]struct{ before, after string }{
		"another topology":                     {none, other},
		"another secret":                       {apiShared, strings.ReplaceAll(apiShared, secret, secret+"x")},
		"one secret more":                      {apiOther, "topology: {registration_auth: {type: shared_secret, secrets: {a: " + secret + ", b: " + secret + "}}}"},
		"no secret of a group without nodes":   {"topology: {registration_auth: {type: shared_secret, secrets: {a: " + secret + ", b: " + secret + "}}}", apiShared},
		"authentication begins":                {none, shared},
		"what is waited for":                   {none, none + "\nsessions: {departure_grace: 1s}"},
		"the API's topology becomes the files": {empty, none},
	} {
		t.Run(name, func(t *testing.T) {
			s := newState(t)
			r := s.boot("one", c.before)
			if c.before == apiOther {
				s.register("b")
			} else {
				s.register("a")
			}
			r.file = c.after
			r.Reload(t.Context())
			s.wantActive(c.after)
			if note := r.Note(); note != "" {
				t.Errorf("note %q", note)
			}
		})
	}
}

// A pending file keeps the listener open only while nodes register as before.
func TestPendingFileAndAnotherAuthentication(t *testing.T) {
	s := newState(t)
	r := s.boot("one", shared)
	s.register("a")
	r.file = none
	r.Reload(t.Context())
	s.topologyApply("topology: {registration_auth: {type: spire, socket_path: keep}}")
	if !r.OtherAuth() {
		t.Error("nodes are let in as neither file nor an earlier state says")
	}
}

// A pending file that is mended is taken over.
func TestPendingFileIsMended(t *testing.T) {
	s := newState(t)
	r := s.boot("one", none)
	r.file = empty
	r.Reload(t.Context())
	r.file = other
	r.Reload(t.Context())
	s.wantActive(other)
	if note := r.Note(); note != "" {
		t.Errorf("note %q", note)
	}
}

// TestTemplateOfTheFile is rendered before it becomes active: what fails, and what
// renders nothing, leaves the topology as it is.
func TestTemplateOfTheFile(t *testing.T) {
	template := func(text string) string { return "topology: {segments-template: '" + text + "'}" }
	good := template("{% for g in groups %}[{name: {{ g }}, links: []}]{% endfor %}")
	s := newState(t)
	r := s.boot("one", none)
	s.register("a")
	r.file = good
	r.Reload(t.Context())
	s.wantActive(good)
	if segments := s.store.View().Rendered().GetSegments(); len(segments) != 1 || segments[0].GetName() != "a" {
		t.Errorf("segments %v", segments)
	}
	for bad, want := range map[string]string{
		template("{% if groups %}x: 1{% endif %}"):  "until the topology is corrected: segments-template rendered invalid YAML",
		template("{% if not groups %}x{% endif %}"): "until it is applied with slim-cp topology apply --force: it removes the whole topology, since segments-template",
	} {
		r.file = bad
		r.Reload(t.Context())
		s.wantActive(good)
		r.wantLog("[ERROR]", want)
		if note := r.Note(); !strings.HasPrefix(note, "pending: ") || !strings.Contains(note, want) {
			t.Errorf("note %q", note)
		}
		if again := s.boot("one", bad); !strings.Contains(again.Note(), want) {
			t.Errorf("after a start: note %q", again.Note())
		}
	}
}
