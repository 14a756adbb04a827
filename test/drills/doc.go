// Package drills measures what faults cost the messages between real SLIM applications.
//
// Each drill runs three replicas, real 3.x nodes and applications on hosts of their own:
// network namespaces with round trips of 50 to 70 ms between sites. The applications send
// numbered messages on sessions without retries, and one fault happens. A drill fails
// unless messages flow again without an operator and none is lost afterwards. The times
// are a benchmark: they are printed beside the wanted ones, and fail nothing.
//
// "make drills" runs them. They need Linux, root, iproute2 and haproxy.
package drills
