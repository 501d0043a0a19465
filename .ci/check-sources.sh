#!/usr/bin/env bash
# Conventions of the product's sources that the compiler does not enforce.
set -uo pipefail
cd "$(dirname "$0")/.." || exit
status=0

search() { grep -rE --include='*.cs' --exclude-dir=bin --exclude-dir=obj "$@"; }

forbid() { # what findings
    if [ -n "$2" ]; then printf '%s:\n%s\n' "$1" "$2"; status=1; fi
}

# Commands, modules and tools reach Raft only through the interfaces in Frontend/Cluster.
forbid "Only the host may name Consensus or RaftServer" \
    "$(search -n '^[^/"]*(\bRaftServer\b|[^.[:alnum:]_]Consensus\b)' Redis.Server/{Frontend,Modules,Tools})"

forbid "Tests start programs through ExternalProcess" \
    "$(search -n '\bProcess\.Start\(' Raft.Core.Tests Redis.Server.Tests)"

forbid "Tests are named Subject_ExpectedResult" \
    "$(search -n '^ +public [^=(]* [A-Z]\w*_[a-z]\w*\(' Raft.Core.Tests Redis.Server.Tests)"

# The code whose behaviour is a stored format is frozen, and so is the code that handles outages.
frozen='/Serialization/(Image|Json)/|/Legacy/|/(ScriptEngine|LuaMachine|OutageTimer|Shared/(ClientRequest|RequestQueue))\.cs:'
forbid "Three or more assignments in one statement" \
    "$(search -n '^ *\([^(),]+(,[^(),]+){2,}\) = \(' Raft.Core Raft.Storage Redis.Server | grep -Ev "$frozen")"

# A constructor shows how a class is wired, and a delegate that is set later does not. Lower the number as they go.
settable=$(search -h '\b(Func|Action|Predicate)(<.*>)?\?? \w+ \{.*\bset\b' Raft.Core Raft.Storage Redis.Server | wc -l)
[ "$settable" -le 68 ] || forbid "Too many settable delegates" "$settable; pass the new one to a constructor"

for project in Raft.Core Raft.Storage Redis.Server; do
    forbid "Unfinished work" \
        "$(search -n '\b(TODO|FIXME|HACK|XXX)\b|NotImplementedException|#pragma warning disable' "$project")"
    forbid "Lines over 120 columns, other than for a string" "$(search -n '^[^"]{121,}$' "$project")"
    forbid "Types of $project that are spread over files" \
        "$(search -ho '\bpartial (class|struct|record) \w+' "$project" | sort | uniq -d)"
done
exit "$status"
