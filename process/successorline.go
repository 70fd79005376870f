package process

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"time"
)

// Line carries messages between a process and its successor. Each message may bring a socket along:
//
//	length of the text, 4 bytes, big endian; the socket comes with these bytes | text in JSON
//
// The receiver ignores fields that it does not know. One goroutine may send while another one receives.
type Line struct{ conn *net.UnixConn }

// NoSocket is the descriptor of a message without a socket.
const NoSocket = -1

// sendWait is how long the receiver may take for a message.
const sendWait = SuccessorWait

// newLine makes a Line of a Unix socket, and closes f.
func newLine(f *os.File) (*Line, error) {
	defer f.Close()
	c, err := net.FileConn(f)
	if err != nil {
		return nil, err
	}
	conn, ok := c.(*net.UnixConn)
	if !ok {
		return nil, errors.Join(errors.New("the line to the other process is no Unix socket"), c.Close())
	}
	return &Line{conn}, nil
}

// Send sends a message and a copy of the descriptor fd, which may be NoSocket. After an error the line is of no use any more.
func (l *Line) Send(message any, fd int) error {
	text, err := json.Marshal(message)
	if err != nil {
		return err
	}
	var oob []byte
	if fd != NoSocket {
		oob = syscall.UnixRights(fd)
	}
	frame := append(binary.BigEndian.AppendUint32(nil, uint32(len(text))), text...)
	_ = l.conn.SetWriteDeadline(time.Now().Add(sendWait)) // a closed line fails below
	n, _, err := l.conn.WriteMsgUnix(frame, oob, nil)
	if err == nil && n < len(frame) {
		_, err = l.conn.Write(frame[n:])
	}
	return err
}

// Receive waits for a message and returns the descriptor that came with it, which belongs to the caller. fd is NoSocket if none was
// sent, if the process may open no more files, and after an error. The error is io.EOF when the other process has closed the line.
func (l *Line) Receive(message any) (fd int, err error) {
	var head [4]byte
	control := make([]byte, syscall.CmsgSpace(4))
	n, controlLen, _, _, err := l.conn.ReadMsgUnix(head[:], control)
	if err != nil {
		return NoSocket, err
	}
	fd = socketIn(control[:controlLen])
	if _, err = io.ReadFull(l.conn, head[n:]); err == nil {
		text := make([]byte, binary.BigEndian.Uint32(head[:]))
		if _, err = io.ReadFull(l.conn, text); err == nil {
			err = json.Unmarshal(text, message)
		}
	}
	if err != nil && fd != NoSocket {
		return NoSocket, errors.Join(err, syscall.Close(fd))
	}
	return fd, err
}

// socketIn returns the descriptor in the control data of a message, or NoSocket.
func socketIn(control []byte) int {
	if all, err := syscall.ParseSocketControlMessage(control); err == nil && len(all) > 0 {
		if fds, err := syscall.ParseUnixRights(&all[0]); err == nil && len(fds) > 0 {
			return fds[0]
		}
	}
	return NoSocket
}

// Close ends the line. Messages that were sent still arrive. Any goroutine.
func (l *Line) Close() { _ = l.conn.Close() } // an error leaves nothing to do
