//go:build interop

package interop_test

// experiments has a row for each experiment of docs/internals/nodes.md but E18, which is about time, and for
// what else the rules assume of commands. simulator_steps_test.go explains the steps.
var experiments = []experiment{
	{
		title: "E4 a withdrawal makes other routes of the name undeletable", rules: "C2, N6, H2, H10",
		steps: "link b L c; link b M c; set b x1>L x1>M; unlink b L; full b M; del b x1>M",
		shows: "b refuses x1>M; b routes x1 over M",
	},
	{
		title: "E5 setting such a route again does not help", rules: "C2, N6",
		steps: "link b L c; link b M c; set b x1>L x1>M; unlink b L; full b M x1>M; del b x1>M",
		shows: "b confirms x1>M; b routes x1 over M",
	},
	{
		title: "E8 routes go to the older of two links with one id", rules: "C12",
		steps: "link a1 L c; link b L c; set c x1>L; unlink a1 L",
		shows: "c withdraws x1; not c routes x1 over L; c has L, incoming, number 2, with b",
	},
	{
		title: "E9 the accepting end cannot delete a link", rules: "C12, H4",
		steps: "link b L c; set c x1>L; unlink c L; del c x1>L",
		shows: "c refuses x1>L; c routes x1 over L",
	},
	{
		title: "E15 a peer keeps a name that had two links", rules: "B6, C4, C16",
		steps: "link a1 L b; link a1 M c; set a1 x1>L; set a1 x1>M; del a1 x1>L; del a1 x1>M; full a1 L M; full a2",
		shows: "a2 routes x1 over a1; not a1 routes x1 over M",
	},
	{
		title: "E16 a dial with a short request timeout tests an endpoint", rules: "C7",
		steps: "probe b M nowhere; probe b L c",
		shows: "b refuses L: Connection failed: grpc error",
	},
	{
		title: "E17 a name that a peer offers is not withdrawn", rules: "B6, C16, H4",
		steps: "up a3 y1; link a1 L b; link a2 M b; set a1 x1>L; set a2 x1>M; break L",
		shows: "a3 routes x1 over a1; a3 routes x1 over a2",
	},
	{
		title: "E19 a pinned route stays deletable", rules: "N13, N14",
		steps: "link b L c; up b x1 y1; set b x1>L y1>L; swap b x1p>L x1>L; down b x1 y1; del b x1>L y1>L x1p>L",
		shows: "b refuses x1>L; b refuses y1>L; b confirms x1p>L; not b routes x1 over L; b routes y1 over L",
	},
	{
		title: "E19 the first text is that of all instances", rules: "N14",
		steps: "link a1 L b; set a1 x1>L; set a1 x2p>L; break L",
		shows: "a1 withdraws x2; a2 routes x2 over a1; not a2 routes x1 over a1",
	},
	{
		title: "E19 a pinned first text has its own hashes", rules: "N14",
		steps: "link a1 L b; set a1 x1p>L; set a1 x2>L; break L; full a1",
		shows: "a1 confirms x1p; a1 confirms x2; a2 routes x1p# over a1; a2 routes x2p# over a1",
	},
	{
		title: "E19 a later peer gets the hashes of a pinned first text", rules: "N12, N14",
		steps: "link a1 L b; set a1 x1p>L; set a1 x2>L; stop a2; start a2; del a1 x1p>L x2>L",
		shows: "a2 routes x1p# over a1; a2 routes x2p# over a1; not a1 routes x2p# over L",
	},
	{
		title: "E19 a plain route ahead of a pin keeps the text plain", rules: "N14",
		steps: "link a1 L b; set a1 x9>L x1p>L; del a1 x9>L; stop a2; start a2",
		shows: "a1 routes x1 over L; a2 routes x1 over a1",
	},
	{
		title: "E19 an application is announced by the first text after a reconnect", rules: "N8, N14",
		steps: "link b L c; set c x1p>L; up c x2 x3; gone c x3; reconnect c",
		shows: "c announces x2p#",
	},
	{
		title: "E20 a peer keeps a name until each id is withdrawn", rules: "N14",
		steps: "link a1 L b; set a1 x1>L y1>L; up a1 x1 y1; swap a1 x1p>L x1>L; del a1 y1>L; set a1 y1p>L; down a1 x1 y1; del a1 x1p>L y1p>L",
		shows: "a2 routes x1 over a1; not a2 routes y1 over a1",
	},
	{
		title: "E20 a lost link withdraws one id", rules: "N14",
		steps: "link a1 L b; set a1 x1>L y1>L; up a1 x1; down a1 x1; break L",
		shows: "a2 routes x1 over a1; not a2 routes y1 over a1",
	},
	{
		title: "E20 an application that is lost after the deletion of a route is not withdrawn", rules: "N12",
		steps: "link a1 L b; set a1 x1>L; up a1 x1 y1; del a1 x1>L; gone a1 x1 y1",
		shows: "a2 routes x1 over a1; not a2 routes y1 over a1",
	},
	{
		title: "E20 a later peer gets one id of each name", rules: "N12", byChance: true,
		steps: "link a1 L b; up a1 x1-20; set a1 x1-20p>L; stop a2; start a2; down a1 x1-20",
		shows: "a1 routes x1 over L",
	},
	{
		title: "E20 a full state deletes in any order", rules: "C5, N12", byChance: true,
		steps: "link a1 L b; link a1 M c; set a1 x1-20>L; set a1 x1-20>M; full a1 L M",
		shows: "not a1 routes x1 over L",
	},
	{
		title: "a dialler loses a link after its peer has started", rules: "C16, N12",
		steps: "link a1 L b; set a1 x1>L; start a2; break L",
		shows: "a1 withdraws x1; not a2 routes x1 over a1",
	},
	{
		title: "a dialler loses a link after its peer has restarted", rules: "C16, N12",
		steps: "link a1 L b; set a1 x1>L; stop a2; set a1 y1>L; start a2; break L",
		shows: "not a2 routes x1 over a1; not a2 routes y1 over a1",
	},
	{
		title: "an acceptor loses a link after its peer has started", rules: "C16, N12",
		steps: "link a2 L b; set a2 x1>L; start a1; break L",
		shows: "a2 withdraws x1; not a1 routes x1 over a2",
	},
	{
		title: "a peer that dials again gets no names", rules: "N12",
		steps: "up a2 x1; stop a1; start a1; up a2 x2; up a1 y1",
		shows: "not a1 routes x1 over a2; not a1 routes x2 over a2; a2 routes y1 over a1",
	},
	{
		title: "a name without an instance id is reached through any instance", rules: "N12",
		steps: "link a1 L b; up a1 x1; set a1 x0>L; break L",
		shows: "a2 routes x0 over a1",
	},
	{
		title: "a link gets the number that was freed last", rules: "C5, N14",
		steps: "link b L c; link b M c; set b x1>L; swap b x1p>L x1>L; break L; break M; full b L:c x1p>L",
		shows: "b routes x1p# over L",
	},
	{
		title: "an application takes the number of a pin's link", rules: "C5, N14",
		steps: "link b L c; set b x1>L; swap b x1p>L x1>L; up b y1; break L; up b y2; full b",
		shows: "b refuses x1p",
	},
	{
		title: "a reconnect leaves the routes of accepted links undeletable", rules: "C2, H2",
		steps: "link b L c; link c M b; up c y1; set c x1>L; reconnect c; del c x1>L",
		shows: "c refuses x1>L; c routes x1 over L; not c has M, outgoing, number 2, with b, with settings",
	},
	{
		title: "a node that loses its stream keeps only the links that it has accepted", rules: "D2, D10",
		steps:        "link b L c; link c M b; set b x1>L y1>M; set c x2>L; reset c",
		shows:        "c returns after a wait; b routes x1 over L; not b routes y1 over M; c routes x2 over L",
		showsIfOlder: "c returns at once; b routes x1 over L; not b routes y1 over M; c routes x2 over L",
	},
	{
		title: "what a node does after a refused registration", rules: "A1, A6, A10",
		steps:        "link b L c; set b x1>L; up c x1; refuse c",
		shows:        "c tries again after a wait; c announces x1; b routes x1 over L",
		showsIfOlder: "c gives up; b routes x1 over L",
	},
	{
		title: "refusals", rules: "C2, N6",
		steps: "link b L c; unlink b M; set b x1>M; full b L x1>M; set b x1>L; del b y1>L x2>L x1p>L",
		shows: "b refuses y1>L; b refuses x2>L; b refuses x1p>L",
	},
	{
		title: "a long list comes in chunks", rules: "N8",
		steps: "link b L c; set b x1-120>L",
		shows: "b routes x120 over L",
	},
}
