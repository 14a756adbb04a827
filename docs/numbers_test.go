package docs_test

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
)

// numbers are texts of the pages with the constants of the code in their places:
// {package.constant}, or {package.constant bytes} for a size. Without this a constant
// could be changed and the page go on telling the old one.
var numbers = []struct{ page, text string }{
	{"cluster.md", "{cluster.maxProposals} proposals and {cluster.maxProposalBytes bytes} at a time"},
	{"cluster.md", "batches waiting commands, at most {cluster.maxEntryCommands} and {cluster.MaxCommandBytes bytes}"},
	{"cluster.md", "A hello, TLS included, has {cluster/peer.helloTimeout} and at most {cluster/peer.maxFrameBytes bytes}; its check has {cluster/peer.answerTimeout}."},
	{"cluster.md", "has at least {cluster/peer.grace} for each step"},
	{"cluster.md", "wait in queues of {cluster/peer.maxQueued} for Raft and for gRPC"},
	{"cluster.md", "Tried, {cluster/peer.dialStagger} apart:"},
	{"cluster.md", "as a leader sends at most ({cluster.maxAppendEntries})"},
	{"cluster.md", "that the proposer makes ({cluster.maxEntryData bytes}), which is {cluster.maxAppendBytes bytes} in all ({cluster.maxNonMemberAppendBytes bytes} from a caller that is not a member); other requests have {cluster.maxRaftBytes bytes}, answers {cluster.maxAnswerBytes bytes}."},
	{"cluster.md", "{cluster.maxNonMemberMessage bytes} in a message, and {cluster.maxNonMemberStreams} calls at a time on a connection. Non-members together have up to {cluster.maxNonMembers} connections for gRPC and {cluster.maxNonMembers} for Raft"},
	{"cluster.md", "A member has {cluster.maxMemberConns} connections for calls."},
	{"cluster.md", "No message of a call has more than {cluster.maxPeerMessage bytes}"},
	{"cluster.md", "| Propose | {cluster.maxBatch bytes} |"},
	{"cluster.md", "| Events of a relay | {cluster.maxAttached bytes} |"},
	{"cluster.md", "| Calls of a relay, to the leader | {cluster.maxWhole bytes} | a node's lists and acknowledgements, of up to {southbound.maxAnswerBytes bytes}, come in parts |"},
	{"cluster.md", "| RestoreSnapshot | {cluster.maxWhole bytes} |"},
	{"cluster.md", "| all others | {cluster.maxSmall bytes} |"},
	{"cluster.md", "A part has {cluster/parts.Bytes bytes}"},
	{"cluster.md", "comes in parts and has at most {northbound.maxAnswerBytes bytes}"},
	{"cluster.md", "{budget.minClusterMemory bytes} to {budget.callsMemory bytes};"},
	{"cluster.md", "| an 8th of it, {budget.minClusterMemory bytes} to {budget.answersMemory bytes} |"},
	{"cluster.md", "a decoded message has at most {budget.maxExpansion} times its bytes"},
	{"cluster.md", "The parts have to come within {cluster/parts.Timeout}"},
	{"cluster.md", "sends whole messages of up to {cluster/parts.MaxBytes bytes}."},
	{"cluster.md", "have at most {cluster/peer.maxNameBytes} bytes that can be shown"},
	{"cluster.md", "have at most {cluster/peer.maxReasonBytes bytes}, or {cluster/peer.maxLinesBytes bytes} in several lines"},
	{"cluster.md", "Servers ping after {cluster.peerPing} and wait {cluster.peerPingTimeout} (protocol X8)"},
	{"cluster.md", "followers' logs reach, at most every {cluster.probePeriod} (from schema 2 on)"},
	{"cluster.md", "The files are read again every {server.certificateInterval} "},
	{"cluster.md", "that heard from it within {cluster.maxTransferContact} and is at most {cluster.maxTransferLag} entries behind"},
	{"cluster.md", "waits for the next leader, at most {cluster.leaderTimeout}."},
	{"cluster.md", "After {cluster.quorumLogDelay} the log says it, once."},
	{"cluster.md", "After {cluster.probePeriod} it proposes a probe"},
	{"cluster.md", "| after {cluster.unhealthyAfter} |"},
	{"cluster.md", "it has known no leader for {server.leaderTimeout}"},
	{"cluster.md", "have not ended for {server.loopLimit}:"},
	{"cluster.md", "After {cluster.missesLeaderAfter} the follower reports it"},
	{"cluster.md", "a write of over {cluster.storeLimit} fails the replica"},
	{"cluster.md", "`MaxRPCsInFlight` {cluster.maxInFlight} |"},
	{"cluster.md", "transport timeout {cluster.transportTimeout} |"},
	{"cluster.md", "at most {cluster.sentAppendBytes bytes} of entries, or one entry"},
	{"cluster.md", "stops after {cluster.stuckTransfer}, or"},
	{"cluster.md", "a log file of over {cluster/raftlog.minCompactBytes bytes} that is more than half free"},
	{"cluster.md", "`TrailingLogs` {cluster.trailingLogs},"},
	{"cluster.md", "snapshot after {cluster.defaultSnapshotThreshold} entries"},
	{"cluster.md", "`CommitTimeout` {cluster.commitTimeout}; `MaxAppendEntries` {cluster.maxAppendEntries};"},

	{"protocol.md", "overlap for more than {fsm.duplicateAfter} with different details"},
	{"protocol.md", "has known a leader within the last {server.leaderTimeout}."},
	{"protocol.md", "or after {southbound.answerTimeout} provisionally"},
	{"protocol.md", "While {southbound.maxQuarantined} streams are in quarantine"},
	{"protocol.md", "A node has {southbound.firstMessageTimeout} for its first message"},
	{"protocol.md", "while {southbound.maxQuarantined} streams are in quarantine, or {southbound.maxUnregistered} have their headers"},
	{"protocol.md", "closes connections that open no stream for {budget.openTimeout}"},
	{"protocol.md", "at most {fsm.maxIDBytes} bytes, is UTF-8, and has no `/`"},
	{"protocol.md", "For {reconciler.DefaultDepartureHold} after a leader change"},
	{"protocol.md", "ends its streams after {southbound.orphanTimeout}, spread over {southbound.orphanSpread}."},
	{"protocol.md", "or sent an empty full state, within {southbound.partingTimeout}, and then ended"},
	{"protocol.md", "the connections again {reconciler.soonAfter} and {reconciler.laterAfter} later"},
	{"protocol.md", "A command has at most {southbound/push.MaxRoutes} routes and {southbound/push.MaxBytes bytes}."},
	{"protocol.md", "is on a replica that was not reached for {southbound/relay.reachedWithin} is not dialled"},
	{"protocol.md", "With more than {fsm.MaxFailures} of them"},
	{"protocol.md", "(a window of {reconciler.outboxWindow})"},
	{"protocol.md", "After {southbound.DefaultCallTimeout} a command is overdue"},
	{"protocol.md", "has not answered a request for {southbound.SilentAfter} is silent"},
	{"protocol.md", "in the first {reconciler.silenceHold} of a leadership"},
	{"protocol.md", "as answered in the last {reconciler.silenceFresh}, are"},
	{"protocol.md", "checks again after {reconciler.duplicateWait}"},
	{"protocol.md", "is unclaimed after {reconciler.unclaimedInterval}"},
	{"protocol.md", "is unclaimed for {reconciler.unclaimedReplace} is replaced"},
	{"protocol.md", "At most {southbound.maxBatchNames} names and {southbound.maxBatchBytes bytes} a command."},
	{"protocol.md", "proposed with {southbound.flapBurstBytes bytes} at once and {southbound.flapBytesPerSecond bytes}/s"},
	{"protocol.md", "unless {southbound.flapMostDebt bytes} of the node's share are owed already"},
	{"protocol.md", "it is done after {reconciler.undeletableSettle}, and at most once in {reconciler.undeletableInterval minutes} for a pair"},
	{"protocol.md", "after a burst of more than {southbound.burstMessages} messages"},
	{"protocol.md", "Without an answer it takes effect after {reconciler.doubtTimeout};"},
	{"protocol.md", "up to {fsm.MaxRequests} results"},
	{"protocol.md", "the newest {fsm.maxRequests1} are kept"},
	{"protocol.md", "has {cluster.maxProposals} proposals and {cluster.maxProposalBytes bytes} in flight"},
	{"protocol.md", "{cluster.trailingLogs} entries stay in the log behind a snapshot"},
	{"protocol.md", "have at most {cluster.defaultMaxLogBytes bytes} (`cluster.raft.max_log_bytes`)"},
	{"protocol.md", "{southbound.keepaliveTime} and {southbound.keepaliveTimeout} southbound, {cluster.peerPing} and {cluster.peerPingTimeout} on the cluster port."},
	{"protocol.md", "nothing was sent to it for {southbound.sendInterval}, and an empty command when nothing was received from it for {southbound.receiveInterval}"},
	{"protocol.md", "tick to each other every {southbound/relay.relayTick}"},
	{"protocol.md", "`replica_grace` is at least {southbound/relay.leastReplicaGrace}"},
	{"protocol.md", "sends more than {budget.MaxBeforeRegistration bytes} before its registration is closed, and so is one without a stream for {budget.openTimeout}"},

	{"southbound.md", "committed (or {southbound.answerTimeout} have passed)"},
	{"southbound.md", "While {southbound.maxQuarantined} wait there"},
	{"southbound.md", "| nothing within {southbound.firstMessageTimeout} |"},
	{"southbound.md", "as far as {southbound/push.MaxRoutes} routes and {southbound/push.MaxBytes bytes} go"},
	{"southbound.md", "the log, at most {southbound.answerTimeout}; {southbound.decisionTimeout} for a node"},
	{"southbound.md", "room among {southbound.DefaultMaxPending} pending names"},
	{"southbound.md", "empties the outbox of {southbound.outboxMessages} messages"},
	{"southbound.md", "If nothing was sent for {southbound.sendInterval}, the node gets"},
	{"southbound.md", "If nothing was received for {southbound.receiveInterval}, it gets"},
	{"southbound.md", "at most {southbound.maxBatchNames} names and {southbound.maxBatchBytes bytes} a command"},
	{"southbound.md", "are being listed, and for {southbound.auditTime} after"},
	{"southbound.md", "a burst of over {southbound.burstMessages} messages"},
	{"southbound.md", "does not answer within {southbound.DefaultCallTimeout} keeps its stream"},
	{"southbound.md", "the leader sends nothing for {southbound/relay.relaySilence}"},
	{"southbound.md", "send a tick every {southbound/relay.relayTick}."},
	{"southbound.md", "| {southbound/relay.reachedWithin} | nodes on it are not dialled"},
	{"southbound.md", "`replica_grace` ({southbound/relay.defaultReplicaGrace}), at least {southbound/relay.leastReplicaGrace}"},
	{"southbound.md", "has known none for {southbound.orphanTimeout} and reaches"},
	{"southbound.md", "spread over {southbound.orphanSpread}."},
	{"southbound.md", "what it said last ({southbound.finalFlushTimeout}), then SessionLost"},
	{"southbound.md", "an empty full state, {southbound.partingTimeout} for its ack"},
	{"southbound.md", "| `limits.max_message_size`, {southbound.DefaultMaxReceiveBytes bytes};"},
	{"southbound.md", "| {budget.maxExpansion} times its bytes,"},
	{"southbound.md", "| metadata of a call | {southbound.maxHeaderBytes bytes} |"},
	{"southbound.md", "has registered a node | {budget.MaxBeforeRegistration bytes};"},
	{"southbound.md", "| {budget.unfinishedMemory bytes}, less under a memory limit"},
	{"southbound.md", "has sent over {budget.freeBytes bytes} is not read"},
	{"southbound.md", "half of the memory limit at {budget.connMemory bytes} each"},
	{"southbound.md", "| streams of one connection | {southbound.maxConcurrentStreams},"},
	{"southbound.md", "no answer | {southbound.maxUnregistered}; newer"},
	{"southbound.md", "| a connection that opens no stream | {budget.openTimeout};"},

	{"reconciler.md", "workers, `workers` ({reconciler.DefaultWorkers}) for each"},
	{"reconciler.md", "batches proposals for {reconciler.outboxWindow}, so that many nodes share a log entry; at most {reconciler.outboxParallel} in flight"},
	{"reconciler.md", "reconcile again in {reconciler.viewDelay}."},
	{"reconciler.md", "connections again {reconciler.soonAfter} and {reconciler.laterAfter} after"},
	{"reconciler.md", "if the node has registered in the last {reconciler.recentRegistration minutes}"},
	{"reconciler.md", "{reconciler.maxLists} at once, and {reconciler.maxListBytes bytes} by an estimate of {reconciler.nameBytes} bytes a name"},
	{"reconciler.md", "more than {reconciler.listTime} makes room for another one, up to {reconciler.maxSlowLists} such lists"},
	{"reconciler.md", "{reconciler.soonAfter} and {reconciler.laterAfter} after a registration the connections are read"},
	{"reconciler.md", "at most {southbound/push.MaxRoutes} routes and {southbound/push.MaxBytes bytes}."},
	{"reconciler.md", "or if more than {fsm.MaxFailures} routes were refused"},
	{"reconciler.md", "| {reconciler.unclaimedInterval} | the source's connection list is read"},
	{"reconciler.md", "| {reconciler.unclaimedReplace} | the link is replaced |"},
	{"reconciler.md", "otherwise after {reconciler.undeletableSettle}, and at most once in {reconciler.undeletableInterval minutes} for a pair"},
	{"reconciler.md", "takes effect after {reconciler.doubtTimeout}, which"},
	{"reconciler.md", "It reports to the leader after each {southbound.SilentAfter}."},
	{"reconciler.md", "in the first {reconciler.silenceHold} of its work"},
	{"reconciler.md", "have answered in the last {reconciler.silenceFresh}, do not"},
	{"reconciler.md", "| {southbound.SilentAfter} | the node is silent"},
	{"reconciler.md", "| {southbound.DefaultCallTimeout} | the request is overdue."},
	{"reconciler.md", "after {reconciler.DefaultBaseRetryDelay} × 2^(n-1), from the eighth on after 30 s; after `max_requeues` ({reconciler.DefaultMaxRequeues})"},
	{"reconciler.md", "| silence | node | {reconciler.silenceSettle} after"},
	{"reconciler.md", "| duplicate | node | {reconciler.duplicateWait} after"},
	{"reconciler.md", "| link | link | {reconciler.unclaimedInterval} and {reconciler.unclaimedReplace} after"},
	{"reconciler.md", "without a session; {reconciler.leavingTimeout} for one that leaves"},
	{"reconciler.md", "In the first {reconciler.DefaultDepartureHold} of a leadership, and for {reconciler.DefaultDepartureHold} after"},
}

var placeholder = regexp.MustCompile(`\{([a-z0-9/]+)\.(\w+)(?: (bytes|minutes))?\}`)

// The pages say what the constants of the code say.
func TestPagesSayWhatTheConstantsSay(t *testing.T) {
	read := map[string]string{}
	code := constants{}
	for _, number := range numbers {
		if _, known := read[number.page]; !known {
			text, err := os.ReadFile(number.page)
			if err != nil {
				t.Fatal(err)
			}
			read[number.page] = string(text)
		}
		wanted := placeholder.ReplaceAllStringFunc(number.text, func(match string) string {
			parts := placeholder.FindStringSubmatch(match)
			value, isTime, err := code.value(parts[1], parts[2])
			if err != nil {
				t.Errorf("%s: %s: %v", number.page, match, err)
				return match
			}
			return shown(value, isTime, parts[3])
		})
		if !strings.Contains(read[number.page], wanted) {
			t.Errorf("%s does not say %q", number.page, wanted)
		}
	}
}

// shown is a number as the pages write it.
func shown(value int64, isTime bool, unit string) string {
	switch {
	case unit == "minutes":
		return fmt.Sprintf("%d minutes", time.Duration(value)/time.Minute)
	case unit == "bytes":
		for _, size := range []struct {
			bytes int64
			name  string
		}{{1 << 30, "GiB"}, {1 << 20, "MiB"}, {1 << 10, "KiB"}} {
			if value >= size.bytes {
				return fmt.Sprintf("%d %s", value/size.bytes, size.name)
			}
		}
		return fmt.Sprintf("%d bytes", value)
	case isTime:
		if value < int64(time.Second) && value%int64(100*time.Millisecond) == 0 && value > int64(500*time.Millisecond) {
			return fmt.Sprintf("%.1f s", time.Duration(value).Seconds())
		}
		if value < int64(time.Second) {
			return fmt.Sprintf("%d ms", time.Duration(value).Milliseconds())
		}
		return fmt.Sprintf("%d s", value/int64(time.Second))
	}
	digits := strconv.FormatInt(value, 10)
	for at := len(digits) - 3; at > 0; at -= 3 {
		digits = digits[:at] + "," + digits[at:]
	}
	return digits
}

// constants are those of the module's packages, by folder.
type constants map[string]map[string]declared

// declared is a constant as it stands in the code.
type declared struct {
	expr    ast.Expr
	imports map[string]string // folders by name
}

// value returns an integer constant, and whether it is a time.
func (c constants) value(folder, name string) (value int64, isTime bool, err error) {
	found, isTime, err := c.evaluate(folder, name)
	if err != nil {
		return 0, false, err
	}
	value, exact := constant.Int64Val(constant.ToInt(found))
	if !exact {
		return 0, false, fmt.Errorf("%s is not an integer", found)
	}
	return value, isTime, nil
}

func (c constants) evaluate(folder, name string) (constant.Value, bool, error) {
	if c[folder] == nil {
		if err := c.load(folder); err != nil {
			return nil, false, err
		}
	}
	found, ok := c[folder][name]
	if !ok {
		return nil, false, fmt.Errorf("%s has no constant %s", folder, name)
	}
	return c.of(folder, found.imports, found.expr)
}

// of evaluates an expression of constants.
func (c constants) of(folder string, imports map[string]string, expr ast.Expr) (constant.Value, bool, error) {
	switch e := expr.(type) {
	case *ast.BasicLit:
		return constant.MakeFromLiteral(e.Value, e.Kind, 0), false, nil
	case *ast.ParenExpr:
		return c.of(folder, imports, e.X)
	case *ast.Ident:
		return c.evaluate(folder, e.Name)
	case *ast.SelectorExpr:
		from := e.X.(*ast.Ident).Name
		if from == "time" {
			units := map[string]time.Duration{"Millisecond": time.Millisecond, "Second": time.Second, "Minute": time.Minute, "Hour": time.Hour}
			return constant.MakeInt64(int64(units[e.Sel.Name])), true, nil
		}
		return c.evaluate(imports[from], e.Sel.Name)
	case *ast.BinaryExpr:
		x, xTime, err := c.of(folder, imports, e.X)
		if err != nil {
			return nil, false, err
		}
		y, yTime, err := c.of(folder, imports, e.Y)
		if err != nil {
			return nil, false, err
		}
		if e.Op == token.SHL {
			by, _ := constant.Uint64Val(y)
			return constant.Shift(x, e.Op, uint(by)), xTime, nil
		}
		op := e.Op
		if op == token.QUO {
			op = token.QUO_ASSIGN // of integers
		}
		return constant.BinaryOp(x, op, y), xTime || yTime, nil
	}
	return nil, false, fmt.Errorf("%T cannot be evaluated here", expr)
}

// load reads the constants of a package.
func (c constants) load(folder string) error {
	c[folder] = map[string]declared{}
	files, err := filepath.Glob(filepath.Join("..", filepath.FromSlash(folder), "*.go"))
	if err != nil {
		return err
	}
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
		if err != nil {
			return err
		}
		imports := map[string]string{}
		for _, spec := range parsed.Imports {
			if name, ours := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), module); ours {
				imports[path.Base(name)] = name
			}
		}
		for _, decl := range parsed.Decls {
			group, ok := decl.(*ast.GenDecl)
			if !ok || group.Tok != token.CONST {
				continue
			}
			for _, spec := range group.Specs {
				for i, name := range spec.(*ast.ValueSpec).Names {
					if values := spec.(*ast.ValueSpec).Values; i < len(values) {
						c[folder][name.Name] = declared{expr: values[i], imports: imports}
					}
				}
			}
		}
	}
	return nil
}
