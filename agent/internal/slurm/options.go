package slurm

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// These are the options of srun that work here. A trailing = means that the option takes a value. The plan has
// the same lists, in packages/project/src/slurm/srun.ts. The other options of Slurm 26.11 would change what
// runs or how often, so srun refuses them: steps_test.go lists them.
const (
	honouredOptions = `chdir= cpus-per-task= error= exclude= export= gpu-bind= gpus= gpus-per-node= gpus-per-task=
		gres= job-name= kill-on-bad-exit label nodelist= nodes= ntasks= ntasks-per-node= open-mode= output= overlap
		relative= tasks= tasks-per-node=`
	// ignoredOptions only concern the scheduler, or tune what a pod cannot.
	ignoredOptions = `accel-bind= account= comment= constraint= cpu-bind= cpu_bind= cpus-per-gpu= distribution= exact
		exclusive hint= jobid= mem= mem-bind= mem-per-cpu= mem-per-gpu= mpi= overcommit oversubscribe partition= pty
		qos= quiet threads-per-core= time= unbuffered verbose wait=
		acctg-freq= bb= bbf= bcast bcast-exclude= begin= cluster= cluster-constraint= clusters= compress
		consolidate-segments contiguous core-spec= cores-per-socket= cpu-freq= deadline= delay-boot= dependency=
		disable-status extra= extra-node-info= gpu-freq= gpus-per-socket= gres-flags= hold immediate licenses= mail-type=
		mail-user= mcs-label= mem-update= mincpus= msg-timeout= network= nice no-kill ntasks-per-core= ntasks-per-socket=
		oom-kill-step power= prefer= priority= profile= propagate quit-on-interrupt reboot reservation= resources=
		resv-ports segment= send-libs signal= slurmd-debug= sockets-per-node= spread-job spread-segments stepmgr switches=
		thread-spec= threads= time-min= tmp= treewidth= tres-bind= use-min-nodes wckey= whole x11`
	shortOptions = `A:account B:extra-node-info C:constraint D:chdir G:gpus H:hold I:immediate J:job-name
		K:kill-on-bad-exit L:licenses M:clusters N:nodes O:overcommit Q:quiet S:core-spec T:threads W:wait
		X:disable-status b:begin c:cpus-per-task d:dependency e:error k:no-kill l:label m:distribution n:ntasks o:output
		p:partition q:qos r:relative s:oversubscribe t:time u:unbuffered v:verbose w:nodelist x:exclude`
)

// options maps long names to values, which are empty for flags.
type options map[string]string

// unsupportedError names an option or a command that only a real Slurm has.
type unsupportedError string

func (e unsupportedError) Error() string { return string(e) + " is not supported" }

// parseOptions splits arguments into options and the command after them, as getopt_long does.
func parseOptions(words []string) (parsed options, command []string, err error) {
	parsed = options{}
	for len(words) > 0 && len(words[0]) > 1 && words[0][0] == '-' {
		word := words[0]
		if words = words[1:]; word == "--" {
			break
		}
		typed, value, hasValue := strings.Cut(word, "=")
		isShort := word[1] != '-'
		if isShort {
			typed, value, hasValue = word[:2], word[2:], len(word) > 2
		}
		name, takesValue := strings.CutSuffix(findOption(typed), "=")
		switch {
		case name == "":
			return nil, nil, unsupportedError("srun " + typed)
		case takesValue && !hasValue && len(words) == 0:
			return nil, nil, fmt.Errorf("%s needs a value", typed)
		case takesValue && !hasValue:
			value, words = words[0], words[1:]
		case isShort && hasValue && !takesValue && !strings.Contains("IKk", typed[1:]): // These take an optional value.
			value, words = "", append([]string{"-" + value}, words...)
		}
		if strings.HasPrefix(name, "tasks") {
			name = "n" + name
		}
		parsed[name] = value
	}
	return parsed, words, parsed.validate()
}

// findOption returns an option's entry in the lists, or "". A long name may be abbreviated.
func findOption(typed string) string {
	name, isLong := strings.CutPrefix(typed, "--")
	for pair := range strings.FieldsSeq(shortOptions) {
		if !isLong && pair[0] == typed[1] {
			name = pair[2:]
		}
	}
	var matches []string
	for entry := range strings.FieldsSeq(honouredOptions + " " + ignoredOptions) {
		if strings.TrimSuffix(entry, "=") == name {
			return entry
		} else if strings.HasPrefix(entry, name) {
			matches = append(matches, entry)
		}
	}
	if len(matches) != 1 {
		return ""
	}
	return matches[0]
}

// maxCount bounds the numbers in options.
const maxCount = 1 << 16

func (o options) validate() error {
	positive := []string{"nodes", "ntasks", "ntasks-per-node", "cpus-per-task"}
	for _, name := range slices.Concat(positive, []string{"relative", "gpus", "gpus-per-node", "gpus-per-task"}) {
		count, err := parseCount(o[name])
		if o.has(name) && (err != nil || count > maxCount || count == 0 && slices.Contains(positive, name)) {
			return fmt.Errorf("invalid value %q for --%s", o[name], name)
		}
	}
	return nil
}

func (o options) has(name string) bool {
	_, has := o[name]
	return has
}

// count returns an option's number, or 0 if the option is missing.
func (o options) count(name string) int {
	count, _ := parseCount(o[name])
	return count
}

// parseCount reads 4, a100:4, or the lower end of the range 4-8.
func parseCount(value string) (int, error) {
	least, _, _ := strings.Cut(value[strings.LastIndexByte(value, ':')+1:], "-")
	return strconv.Atoi(least)
}

// gpusPerNode returns the number in --gpus-per-node or --gres, and whether either has one.
func (o options) gpusPerNode() (int, bool) {
	for resource := range strings.SplitSeq(o["gres"], ",") {
		if name, _, _ := strings.Cut(resource, ":"); name == "gpu" {
			if count, err := parseCount(resource); err == nil {
				return count, true
			}
			return 1, true
		}
	}
	return o.count("gpus-per-node"), o.has("gpus-per-node") || o["gres"] == "none"
}
