/** The options of the pod's srun. A test compares them with agent/internal/slurm/options.go. */

import { commandsIn } from "../base/inline-scripts.ts";
import { argumentsOf } from "../base/shell-syntax.ts";
import { type OptionTable, type ParsedOptions, parseOptions } from "./options.ts";

const list = (text: string): string[] => text.split(/\s+/);

export const SRUN_OPTIONS: OptionTable = {
  long: list(`chdir= cpus-per-task= error= exclude= export= gpu-bind= gpus= gpus-per-node= gpus-per-task=
    gres= job-name= kill-on-bad-exit label nodelist= nodes= ntasks= ntasks-per-node= open-mode= output= overlap
    relative= tasks= tasks-per-node=
    accel-bind= account= comment= constraint= cpu-bind= cpu_bind= cpus-per-gpu= distribution= exact
    exclusive hint= jobid= mem= mem-bind= mem-per-cpu= mem-per-gpu= mpi= overcommit oversubscribe partition= pty
    qos= quiet threads-per-core= time= unbuffered verbose wait=
    acctg-freq= bb= bbf= bcast bcast-exclude= begin= cluster= cluster-constraint= clusters= compress
    consolidate-segments contiguous core-spec= cores-per-socket= cpu-freq= deadline= delay-boot= dependency=
    disable-status extra= extra-node-info= gpu-freq= gpus-per-socket= gres-flags= hold immediate licenses= mail-type=
    mail-user= mcs-label= mem-update= mincpus= msg-timeout= network= nice no-kill ntasks-per-core= ntasks-per-socket=
    oom-kill-step power= prefer= priority= profile= propagate quit-on-interrupt reboot reservation= resources=
    resv-ports segment= send-libs signal= slurmd-debug= sockets-per-node= spread-job spread-segments stepmgr switches=
    thread-spec= threads= time-min= tmp= treewidth= tres-bind= use-min-nodes wckey= whole x11`),
  short: list(`A:account B:extra-node-info C:constraint D:chdir G:gpus H:hold I:immediate J:job-name
    K:kill-on-bad-exit L:licenses M:clusters N:nodes O:overcommit Q:quiet S:core-spec T:threads W:wait
    X:disable-status b:begin c:cpus-per-task d:dependency e:error k:no-kill l:label m:distribution n:ntasks o:output
    p:partition q:qos r:relative s:oversubscribe t:time u:unbuffered v:verbose w:nodelist x:exclude`),
};

/** The ignored options whose absence may change what a step does. */
export const CONSEQUENTIAL_SRUN_OPTIONS: readonly string[] = list(
  "time wait distribution mpi pty signal dependency tres-bind bb bbf",
);

const WRAPPERS = /^(time|exec|nohup|env|eval|timeout)$/;

/** Returns the arguments of each srun in a script. */
export const stepsIn = (script: string): ParsedOptions[] =>
  commandsIn(script)
    .map((command) => argumentsOf(command).map(({ text }) => text))
    .filter((words) => words[0] === "srun" || (WRAPPERS.test(words[0] ?? "") && words.includes("srun")))
    .map((words) => parseOptions(words.slice(words.indexOf("srun") + 1), SRUN_OPTIONS));
