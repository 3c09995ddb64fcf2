package stream

// A Transfer follows the application's state in one push/pull, so that a new
// node can wait for it. Its methods are not called concurrently.
type Transfer interface {
	// Arrive is called when the other node has begun to send.
	Arrive()
	// End is called when the application has merged the state, or will not get
	// it. An empty state counts as merged. Only the first call counts.
	End(merged bool)
}

// beginTransfer returns the Transfer of a push/pull that begins.
func (s *Server) beginTransfer() Transfer {
	if s.App() == nil {
		return noTransfer{}
	}
	return s.BeginTransfer()
}

// noTransfer is the Transfer of a push/pull that brings only members.
type noTransfer struct{}

func (noTransfer) Arrive()  {}
func (noTransfer) End(bool) {}
