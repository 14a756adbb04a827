// Package handlers has a comment "wrong" on each line that the command must find.
package handlers

type Next struct{ kind int }

func done() Next { return Next{kind: 1} }

func both() (Next, bool) { return done(), true }

func follow(Next) {}

func handle() Next {
	follow(done())
	done()          // wrong
	both()          // wrong
	go done()       // wrong
	defer done()    // wrong
	_ = done()      // wrong
	_, ok := both() // wrong
	next, _ := both()
	var unset Next // wrong
	follow(unset)
	if ok {
		return Next{} // wrong
	}
	return next
}

func named() (next Next) { // wrong
	return
}
