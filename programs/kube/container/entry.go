package container

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"kvorum/base/logx"
	"kvorum/base/quote"
	"kvorum/config"
	"kvorum/programs/kube/health"
)

// Starter runs a data server, or a Sentinel if watches is true, and returns the exit status. It calls complete with the
// configuration that args name. The function is server.Start, which programs must not import.
type Starter func(args []string, watches bool, complete func(cfg *config.Config, load func(lines string) error) error) int

// Inside reports whether the process runs in the container image.
func Inside() bool { return os.Getenv("KVORUM_CONTAINER") != "" }

// Main is the entry point. name is the name under which the process was started.
func Main(name string, args []string, start Starter) int {
	status, err := enter(name, args, start)
	if err != nil {
		fmt.Fprintf(os.Stderr, "kvorum: %v\n", err)
	}
	return status
}

// isScript reports whether a command is the script of Bitnami's images that starts the server.
func isScript(command string) bool { return filepath.Base(command) == "run.sh" }

func enter(name string, args []string, start Starter) (status int, err error) {
	bitnami, watches := isScript(name), false
	switch {
	case bitnami:
	case len(args) == 0:
		bitnami = resemblesBitnami()
	case isScript(args[0]):
		bitnami, args = true, args[1:]
	case strings.HasPrefix(args[0], "-"), strings.HasSuffix(args[0], ".conf"):
	case strings.HasSuffix(args[0], "-server"), strings.HasSuffix(args[0], "-sentinel"):
		watches, args = strings.HasSuffix(args[0], "-sentinel"), args[1:]
	default:
		const notFound = 127                     // the status of a shell
		keepNewFilesPrivate(pathsOf(nil, false)) // the command may be a script that starts the server
		return notFound, become(args)
	}
	began, err := os.Getwd()
	if err != nil {
		return 1, err
	}
	if bitnami {
		args, err = bitnamiArgs(args)
	} else {
		args, err = withExtraFlags(args, "VALKEY_EXTRA_FLAGS")
	}
	if err != nil {
		return 1, err
	}
	watches = watches || slices.Contains(args, "--sentinel")
	if err := enterDir(pathsOf(args, watches), bitnami); err != nil {
		return 1, err
	}
	used := pathsOf(args, watches) // relative paths begin at the data directory
	if err := dropRoot(began, used, watches); err != nil {
		return 1, err
	}
	if !bitnami { // Bitnami's images leave the umask alone
		keepNewFilesPrivate(used)
		return Serve(args, watches, start), nil
	}
	return start(withOwnConfig(args), false, Completing((*Setup).bitnami)), nil
}

// become replaces this process by a command.
func become(command []string) error {
	path, err := exec.LookPath(command[0])
	if err != nil {
		return fmt.Errorf("the image has no command %q. The image whose tag ends in -bash has a shell and the usual commands", command[0])
	}
	return fmt.Errorf("%s: %w", path, syscall.Exec(path, command, os.Environ()))
}

// withExtraFlags returns args followed by the words of a variable.
func withExtraFlags(args []string, variable string) ([]string, error) {
	words, ok := quote.Words(os.Getenv(variable))
	if !ok {
		return nil, fmt.Errorf("%s has a quotation mark that is not closed", variable)
	}
	return slices.Concat(args, words), nil
}

// Serve runs a server with the defaults of the official images, and returns the exit status.
func Serve(args []string, watches bool, start Starter) int {
	watches = watches || slices.Contains(args, "--sentinel")
	return start(args, watches, Completing(func(s *Setup) error {
		if watches {
			return nil
		}
		s.logDir()
		if name := firstBitnamiVariable(); name != "" {
			s.Log.Noticef("The variable %s has no effect, as in the official image. Bitnami's variables apply if the container has no command, or /run.sh.", name)
		}
		s.Defaults()
		return nil
	}))
}

// Setup completes the configuration of a server that starts. The working directory is the data directory.
type Setup struct {
	Config *config.Config
	Log    *logx.Logger

	note *health.Note // note for the health checks; nil: health.NoteOf(Config)
	then func()       // work that runs beside the server; may be nil
	load func(lines string) error
	err  error // first mistake in a line or a variable; later lines are not loaded
}

// Completing returns the argument "complete" of a Starter: a function that lets fill complete the configuration.
func Completing(fill func(*Setup) error) func(*config.Config, func(string) error) error {
	return func(cfg *config.Config, load func(string) error) error {
		s := &Setup{Config: cfg, Log: logx.New(logx.Options{Role: logx.RoleChild, Level: logx.LevelNotice}), load: load}
		s.Log.SetFormat(cfg.Enum("log-format"), cfg.Enum("log-timestamp-format"))
		s.Fail(fill(s))
		if s.err != nil {
			return s.err
		}
		if s.note == nil {
			s.note = new(health.NoteOf(cfg))
		}
		if err := s.note.Leave(); err != nil {
			s.Log.Noticef("kvorum health will need options to find this server: %v", err)
		}
		if s.then != nil {
			go s.then()
		}
		return nil
	}
}

// Then has work run beside the server, once the configuration is complete and note is left for health checks. work must not
// read Config.
func (s *Setup) Then(note health.Note, work func()) { s.note, s.then = &note, work }

// Fail notes an error that stops the start. err may be nil.
func (s *Setup) Fail(err error) {
	if s.err == nil {
		s.err = err
	}
}

// Err returns the first error of Fail, Add, Default and Variable.
func (s *Setup) Err() error { return s.err }

// Add adds a line to the configuration.
func (s *Setup) Add(directive string, words ...string) {
	line := []byte(directive)
	for _, word := range words {
		line = quote.Append(append(line, ' '), word)
	}
	if s.err == nil {
		s.err = s.load(string(line) + "\n")
	}
}

// Default adds a line unless the configuration has the directive.
func (s *Setup) Default(directive string, words ...string) {
	if !s.Config.IsSet(directive) {
		s.Add(directive, words...)
	}
}

// Defaults gives a data server what it needs in every container: other machines reach it, and it finds the data of its volume.
func (s *Setup) Defaults() {
	s.Default("protected-mode", "no")
	s.adoptAOF()
}
