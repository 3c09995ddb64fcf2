package memberlisttest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"
)

// open opens a stream from a to b and returns both ends. The dialing end sends
// some data first, because some transports deliver a stream only when it has
// data.
func (pair *transports) open() (dialed, accepted net.Conn, err error) {
	dialed, err = pair.a.dial(pair.b.addr, eventTimeout)
	if err != nil {
		return nil, nil, fmt.Errorf("dial: %w", err)
	}
	_ = dialed.SetDeadline(time.Now().Add(eventTimeout))
	if _, err := io.WriteString(dialed, "hello"); err != nil {
		_ = dialed.Close()
		return nil, nil, fmt.Errorf("write: %w", err)
	}
	accepted, err = pair.b.accept()
	if err != nil {
		_ = dialed.Close()
		return nil, nil, err
	}
	_ = accepted.SetDeadline(time.Now().Add(eventTimeout))
	hello := make([]byte, len("hello"))
	if _, err := io.ReadFull(accepted, hello); err != nil || string(hello) != "hello" {
		return dialed, accepted, fmt.Errorf("read %q, want hello: %v", hello, err)
	}
	return dialed, accepted, nil
}

// withStream opens a stream, calls f and closes the stream.
func (pair *transports) withStream(f func(dialed, accepted net.Conn) error) error {
	dialed, accepted, err := pair.open()
	if dialed != nil {
		defer dialed.Close()
	}
	if accepted != nil {
		defer accepted.Close()
	}
	if err != nil {
		return err
	}
	return f(dialed, accepted)
}

// streams sends 1 MiB in each direction at the same time. Then it sends a few
// more bytes and closes the stream. All data must arrive.
func streams(pair *transports) error {
	return pair.withStream(func(dialed, accepted net.Conn) error {
		const size = largeMessage
		var both sync.WaitGroup
		errs := make([]error, 4) // of one Write and one Read in each direction
		for i, direction := range [][2]net.Conn{{dialed, accepted}, {accepted, dialed}} {
			want := []byte(testData(i, size))
			both.Go(func() { _, errs[2*i] = direction[0].Write(want) })
			both.Go(func() {
				got := make([]byte, size)
				if n, err := io.ReadFull(direction[1], got); err != nil || !bytes.Equal(got, want) {
					errs[2*i+1] = fmt.Errorf("read %d of %d bytes, or different ones: %v", n, size, err)
				}
			})
		}
		both.Wait()
		if err := errors.Join(errs...); err != nil {
			return err
		}
		if _, err := io.WriteString(dialed, "last data"); err != nil {
			return fmt.Errorf("write: %w", err)
		}
		if err := dialed.Close(); err != nil {
			return fmt.Errorf("close: %w", err)
		}
		if got, err := io.ReadAll(accepted); err != nil || string(got) != "last data" {
			return fmt.Errorf("read %q, want the data written before Close: %v", got, err)
		}
		return nil
	})
}

// dataBeforeClose writes 1 MiB and closes the stream without reading from it,
// as memberlist does. All data must arrive. The receiver starts to read late,
// so that the sender still buffers a part of the data when it closes the
// stream.
func dataBeforeClose(pair *transports) error {
	return pair.withStream(func(dialed, accepted net.Conn) error {
		want := []byte(testData(0, largeMessage))
		var writing sync.WaitGroup
		var writeErr error
		writing.Go(func() {
			_, err := dialed.Write(want)
			writeErr = errors.Join(err, dialed.Close())
		})
		time.Sleep(2 * shortDelay)
		var got bytes.Buffer
		smallBuffer := make([]byte, 16<<10)
		onlyWriter := struct{ io.Writer }{&got} // hides ReadFrom, which would not use smallBuffer
		_, err := io.CopyBuffer(onlyWriter, accepted, smallBuffer)
		writing.Wait()
		err = errors.Join(writeErr, err)
		if err != nil || !bytes.Equal(got.Bytes(), want) {
			return fmt.Errorf("read %d of %d bytes that were written before Close, or different ones: %v", got.Len(), len(want), err)
		}
		return nil
	})
}

// checkTimeout checks that f returns a timeout error.
func checkTimeout(what string, f func() error) error {
	err := within(eventTimeout, what, f)
	var timeout net.Error
	if !errors.As(err, &timeout) || !timeout.Timeout() {
		return fmt.Errorf("%s after the deadline returned %v, want a net.Error with Timeout() true", what, err)
	}
	return nil
}

// deadlines checks that Read and Write return at their deadlines. A deadline
// that is set during a Read must also end the Read. The stream must work again
// after the deadline was extended.
func deadlines(pair *transports) error {
	return pair.withStream(func(dialed, accepted net.Conn) error {
		read := func() error { _, err := dialed.Read(make([]byte, 1)); return err }
		if err := dialed.SetReadDeadline(time.Now().Add(shortDelay)); err != nil {
			return fmt.Errorf("SetReadDeadline: %w", err)
		}
		if err := checkTimeout("Read", read); err != nil {
			return err
		}
		if err := dialed.SetDeadline(time.Time{}); err != nil {
			return fmt.Errorf("SetDeadline: %w", err)
		}
		setDeadline := time.AfterFunc(shortDelay, func() { _ = dialed.SetDeadline(time.Unix(1, 0)) }) // in the past
		defer setDeadline.Stop()
		if err := checkTimeout("Read, with a deadline set during the call,", read); err != nil {
			return err
		}
		_ = dialed.SetDeadline(time.Now().Add(eventTimeout))
		if _, err := io.WriteString(accepted, "x"); err != nil {
			return fmt.Errorf("write: %w", err)
		}
		if err := read(); err != nil {
			return fmt.Errorf("read after the deadline was extended: %w", err)
		}
		return writeDeadlines(dialed)
	})
}

// writeDeadlines checks that Write returns at the deadline if it blocks because
// the other end does not read.
func writeDeadlines(conn net.Conn) error {
	if err := conn.SetWriteDeadline(time.Now().Add(2 * shortDelay)); err != nil {
		return fmt.Errorf("SetWriteDeadline: %w", err)
	}
	err := within(eventTimeout, "Write", func() error {
		for range 64 { // MiB: far more than the buffers of TCP hold
			if _, err := conn.Write(make([]byte, 1<<20)); err != nil {
				return err
			}
		}
		// A transport may buffer so much data that Write never blocks. The
		// check then succeeds.
		return os.ErrDeadlineExceeded
	})
	return checkTimeout("Write", func() error { return err })
}

// closeUnblocksReads closes one end of a stream while a Read of this end is
// blocked. The Read must return an error. A Read of the other end must then
// return an error, too.
func closeUnblocksReads(pair *transports) error {
	return pair.withStream(func(dialed, accepted net.Conn) error {
		_ = dialed.SetDeadline(time.Time{}) // no deadlines
		_ = accepted.SetDeadline(time.Time{})
		closing := time.AfterFunc(shortDelay, func() { _ = dialed.Close() })
		defer closing.Stop()
		err := within(eventTimeout, "Read of a stream that is closed during the call", func() error {
			if _, err := dialed.Read(make([]byte, 1)); err == nil {
				return errors.New("Read returned no error after Close")
			}
			return nil
		})
		if err != nil {
			return err
		}
		return within(eventTimeout, "Read after the other end was closed", func() error {
			if n, err := accepted.Read(make([]byte, 1)); err == nil {
				return fmt.Errorf("Read returned %d bytes that were never written", n)
			}
			return nil
		})
	})
}

// backlog opens 16 streams from a to b before b accepts the first of them. All
// streams must arrive.
func backlog(pair *transports) error {
	const numStreams = 16 // a small burst of joins, far below the backlog of a TCP listener
	for i := range numStreams {
		conn, err := pair.a.dial(pair.b.addr, eventTimeout)
		if err != nil {
			return fmt.Errorf("dial with %d streams in the backlog: %w", i, err)
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(eventTimeout))
		if _, err := conn.Write([]byte{byte(i)}); err != nil {
			return fmt.Errorf("write to a stream in the backlog: %w", err)
		}
	}
	seen := map[byte]bool{} // the numbers of the accepted streams
	for range numStreams {
		conn, err := pair.b.accept()
		if err != nil {
			return fmt.Errorf("accepted %d of %d streams: %w", len(seen), numStreams, err)
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(eventTimeout))
		b := make([]byte, 1)
		if _, err := io.ReadFull(conn, b); err != nil || seen[b[0]] {
			return fmt.Errorf("read %v, after %v: %v", b, seen, err)
		}
		seen[b[0]] = true
	}
	return nil
}

// dialUnreachable checks that dialing a node that has shut down fails within
// the timeout. It tolerates a delay, because the machine may be busy.
func dialUnreachable(pair *transports) error {
	if err := pair.b.Shutdown(); err != nil {
		return fmt.Errorf("Shutdown: %w", err)
	}
	const timeout = 300 * time.Millisecond // short, because a transport may wait for all of it
	return within(timeout+eventTimeout/2, "DialTimeout to a node that has shut down", func() error {
		conn, err := pair.a.dial(pair.b.addr, timeout)
		if err == nil {
			_ = conn.Close()
			return errors.New("DialTimeout succeeded for a node that has shut down")
		}
		_, _ = pair.a.write("to no node", pair.b.addr) // may fail but must return
		return nil
	})
}
