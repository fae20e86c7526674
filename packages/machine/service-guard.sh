#!/bin/sh
# While set-up installs packages, their scripts find this file under the name of each tool that controls services.
# A call that would enable, start or stop a service does nothing, and any other call reaches the real tool.
tool=${0##*/}
PATH=${PATH#*"${0%/*}":}
for word; do
  shift
  case $tool:$word in
    # Records the unit as disabled. Without a record, the package's next upgrade would enable it.
    deb-systemd-helper:enable) word=update-state ;;
    *:enable | *:reenable | *:preset | *:preset-all | *:defaults | *:start | *:--start | *:*restart | *:stop | *:--stop)
      echo "set-up leaves services alone: skipped $tool $word" >&2
      exit 0
      ;;
  esac
  set -- "$@" "$word"
done
# A script may have found this file on a machine that lacks the tool.
command -v "$tool" >/dev/null || exit 0
exec "$tool" "$@"
