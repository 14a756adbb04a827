// Package drills measures what faults cost the messages between real SLIM applications.
//
// Each drill runs three replicas, real 3.x nodes and applications on hosts of their own:
// network namespaces with round trips of 50 to 70 ms between sites. The applications send
// numbered messages on sessions without retries, and one fault happens. A drill fails
// unless messages flow again without an operator and none is lost afterwards. The times
// are a benchmark: they are printed beside the wanted ones, and fail nothing.
//
// The nemesis uses the same labs for faults that a seed draws. After them, every pair of
// applications that should talk must do so, or "status" must name the cause and "explain" agree.
//
// The traffic tests have no fault: channels and multicast calls must cost other applications nothing.
//
// TestGuides runs the blocks of the guides unchanged, from "config generate" to a restore onto new machines.
// TestPatchDay reboots each machine of the guides' fleet in turn, and the sites that are up must lose no message.
// TestLowLatency has sites of "group join --low-latency", whose applications use the Unix socket as another user.
// TestUpgradeGuide follows the page on upgrades, from a fleet of an earlier version that has one hub.
// TestAging sets the clocks of the guides' fleet ahead, and TestLongRun lets that fleet grow old in real time.
// TestSlowDisks delays the syncs of all replicas, which must cause no election and cost no message.
// TestSDK has the unmodified agntcy-app-sdk call and broadcast between sites whose replicas are far away.
// BenchmarkCalls times the calls between two sites, on lines of 0, 20 and 50 ms.
//
// "make drills", "make nemesis", "make sdk", "make long-run", "make slow-disks" and "make traffic" run them.
// They need Linux, root, a C compiler, iproute2 and haproxy.
package drills
