package churn

// state is the state of a process.
type state int

const (
	running state = iota
	paused
	ended
)

// Cluster is what has become of the processes of a history.
type Cluster struct {
	states []state
	left   []bool // whether the process has ended with Leave
	part   []bool // whether the process is in the first or in the second part of a partition
	split  bool   // there is a partition
}

// NewCluster returns a cluster in which all processes run.
func NewCluster(size int) *Cluster {
	return &Cluster{states: make([]state, size), left: make([]bool, size), part: make([]bool, size)}
}

// Apply changes the cluster as the event requires.
func (c *Cluster) Apply(e Event) {
	switch e.Kind {
	case Heal:
		clear(c.part)
		c.split = false
	case Split, Reject:
		for _, i := range e.Processes {
			c.part[i] = true
		}
		c.split = true
	default:
		to := map[Kind]state{Kill: ended, Crash: ended, Leave: ended, Pause: paused, Resume: running, Start: running}[e.Kind]
		for _, i := range e.Processes {
			c.states[i], c.left[i] = to, e.Kind == Leave
		}
	}
}

// Running returns the processes that run and are not paused.
func (c *Cluster) Running() []int { return c.in(running) }

// Members returns the processes that process i must list as members: those that
// run and that it can reach, including itself.
func (c *Cluster) Members(i int) []int {
	var list []int
	for _, j := range c.Running() {
		if c.part[j] == c.part[i] {
			list = append(list, j)
		}
	}
	return list
}

// in returns the processes in one of the given states.
func (c *Cluster) in(states ...state) []int {
	var list []int
	for i, is := range c.states {
		for _, s := range states {
			if is == s {
				list = append(list, i)
			}
		}
	}
	return list
}
