# shellcheck shell=bash
# The checks of .ci/run, and the stages that they form.
: "${work:?the temporary folder of .ci/run}" "${results:?steps.sh comes first}"
benchmarks=benchmarks/bin/Release/net11.0/benchmarks
tools=$(realpath -m "${CI_TOOLS:-artifacts/tools}")
# An image has links into /proc, which a tool that searches the sources would follow. So it is not kept among them.
images=$(realpath -m "${CI_TOOLS:-$work}/images")

install_linters() { .ci/install.sh linters "$tools"; }

install_programs() { .ci/install.sh programs "$tools"; }

install_image() { .ci/install.sh image "$images"; }

build() { # option...
    # Profile-guided optimization costs the compiler more than it saves here.
    DOTNET_TieredPGO=0 dotnet build RedisOnRaft.slnx -c Release "$@"
    touch "$work/built"
}

ensure_built() {
    [ ! -e "$work/built" ] || return 0
    step "Build"
    build
}

library_harness() { dotnet Raft.Core.Tests/bin/Release/net11.0/Raft.Core.Tests.dll "$@"; }

server_harness() { dotnet Redis.Server.Tests/bin/Release/net11.0/Redis.Server.Tests.dll "$@"; }

# The build checks the style.
formatting() { dotnet format whitespace . --folder --verify-no-changes --exclude artifacts '*/bin' '*/obj'; }

# Only dotnet is on the PATH, so that the verdict does not depend on what else is installed.
readme_tests() {
    local status=0
    mkdir -p "$work/sdk" "$results/default"
    ln -sf "$(readlink -f "$(command -v dotnet)")" "$work/sdk/dotnet"
    rm -f ./*.Tests/bin/Release/*/results/*.xml
    logged env -u REDIS8_SERVER -u REDIS_RAFT_SERVER PATH="$work/sdk" dotnet test -c Release || status=$?
    cp ./*.Tests/bin/Release/*/results/*.xml "$results/default"
    return "$status"
}

# These run in simulated time, with the seed of the default tests. New seeds are for the targets Soak and ServerSoak.
schedules() { run_tests schedules 2 "cat == Schedules and cat == Long and cat != Nightly and cat != Gate"; }

# The cases of README's tests that are too slow for its command.
slow_cases() { run_tests slow 2 "cat == Gate"; }

# The servers have several socket loops, as on a large machine.
smoke_tests() { DOTNET_SYSTEM_NET_SOCKETS_THREAD_COUNT=4 run_tests smoke 1 "cat == Smoke" NUnit.NumberOfTestWorkers=0; }

gate() {
    runs+=(default slow schedules smoke)
    rm -rf artifacts/benchmarks
    in_background install_linters
    step "Build with the analyzers, warnings are errors"
    # With -warnaserror, a new advisory would fail a commit that passed yesterday.
    build -warnaserror -p:RunAnalyzers=true -p:NuGetAudit=false
    check "README's tests, with only the SDK" readme_tests
    check "The slow cases of these tests" slow_cases

    in_background schedules
    check "Install the linters" finish install_linters
    check "Check the shell scripts" find . \( -name .git -o -name artifacts -o -name bin -o -name obj \) -prune \
        -o -name '*.sh' -exec shellcheck -x .ci/run {} +
    check "Check the workflow" "$tools/actionlint/bin/actionlint" .github/workflows/*.yml
    check "Check the sources" .ci/check-sources.sh
    check "Check the formatting" formatting
    check "The allocations of the microbenchmarks" "$benchmarks" allocations
    check "The smoke tests of real processes, one at a time" smoke_tests
    check "The simulators' schedules" finish schedules
}

# The server is unpacked from its archive, and kept until the product changes. The tests start a copy of it outside of
# the sources.
publish() {
    local kept=$PWD/artifacts/unpacked digest=
    local unpublished=(':!*.Tests/*' ':!benchmarks' ':!README.md' ':(exclude,glob)docs/*.md' ':!docs/cluster-*'
        ':!docs/library' ':!docs/internals' ':(exclude,glob).ci/*')
    if [ -e .git ]; then digest=$(digest_of_sources "${unpublished[@]}"); fi
    if [ -z "$digest" ] || [ ! -e "$kept/$digest" ]; then
        step "Pack and publish"
        rm -rf "$kept"
        dotnet tool restore
        DOTNET_TieredPGO=0 dotnet cake --target=Unpack --built --to="$kept/published"
        touch "$kept/$digest"
    fi
    rm -rf "$work/published"
    cp -a "$kept/published" "$work"
    export REDIS_RAFT_SERVER="$work/published/redis-raft-server"
}

prepare_long_tests() {
    in_background install_programs
    ensure_built
    publish
    check "Install what the tests use" finish install_programs

    export NODE_PATH="$tools/node/node_modules" PYTHONPATH="$tools/huey"
    export NEWER_PYTHONPATH="$tools/redis-py" NEWER_GEM_PATH="$tools/ruby/usr/share/rubygems-integration/all"
    # The pinned Helm wins over the machine's. Valkey comes last, so that Redis 7.0 stays the one on the PATH.
    export PATH="$tools/helm/bin:$PATH:$tools/valkey/bin"
    [ -x "${REDIS6_SERVER:-}" ] || export REDIS6_SERVER="$tools/redis6/bin/redis-server"
    [ -x "${REDIS8_SERVER:-}" ] || export REDIS8_SERVER="$tools/redis8/bin/redis-server"
}

prepare_base_image() {
    export REDIS_RAFT_IMAGES=$images
    check "Make the base of the container image" install_image
}

build_image() {
    prepare_base_image
    check "Build the container image" .ci/image.sh build "$images" "$REDIS_RAFT_SERVER"
}

build_image_from_source() { check "Build the image from source" .ci/image.sh source "$images"; }

commit_of_release() { # constant of Released.cs, which may name another one
    local value
    value=$(sed -n "s/.* string $1 = \(.*\);/\1/p" Raft.Core.Tests/Support/Released.cs)
    if [[ $value == V* ]]; then commit_of_release "$value"; else echo "${value//\"/}"; fi
}

build_release() { DOTNET_TieredPGO=0 server_harness build-release "$(commit_of_release "$1")"; }

build_previous_release() { build_release Previous; }

build_library_benchmark() {
    DOTNET_TieredPGO=0 dotnet build benchmarks/LibraryBenchmark -c Release --artifacts-path "$work/library"
}

build_for_tests() {
    local status=0
    build_previous_release || status=1
    DOTNET_TieredPGO=0 library_harness planted-list || status=1
    build_library_benchmark || status=1
    return "$status"
}

# Everything is built before the first test of the stage, so that no compiler competes with the servers.
prepare_second_stage() {
    in_background build_for_tests
    prepare_long_tests
    build_image
    check "Build the previous release, the planted bugs and the library's benchmark" finish build_for_tests
}

long_tests() { # folder-of-results argument-of-selection.py
    local selection
    selection=$(python3 .ci/selection.py "$2")
    runs+=("$1")
    # Long tests mostly wait for their servers, so one more fixture than usual runs at a time.
    check "The long tests, and those that need more than the SDK" \
        run_tests "$1" 2 "$selection" NUnit.NumberOfTestWorkers=4
}

# The servers see 32 processors, and size their event loops, thread pools and heaps accordingly.
large_machine_tests() {
    local fixtures='Server[.]Tests[.](ClientLibraries|Frontend[.](Clients|Connections|Requests))[.]'
    runs+=(large)
    check "Tests with real processes, as on a large machine" run_tests large 1 \
        "cat == Smoke or (cat == Long and cat != Gate and cat != Nightly and class =~ /$fixtures/)" \
        NUnit.NumberOfTestWorkers=2 RunConfiguration.EnvironmentVariables.DOTNET_PROCESSOR_COUNT=32
}

short_benchmarks() {
    check "A short benchmark of the cluster" timed "$benchmarks" cluster --quick --only="SET c=50"
    check "A short benchmark of round trips" timed "$benchmarks" round-trips --quick --only=write --etcd=no
    check "A short benchmark of a workload" timed "$benchmarks" workloads --quick --only=lock
    check "A short benchmark of client libraries" timed "$benchmarks" client-libraries --quick
    check "A short benchmark of the proxy" timed "$benchmarks" proxy --quick
    check "A short benchmark of the library" "$work/library/bin/LibraryBenchmark/release/LibraryBenchmark" \
        --rounds=1 --milliseconds=500 --only="64 B, 64 callers"
}

full_stage() {
    prepare_second_stage
    long_tests rest --full
    short_benchmarks
}

nightly_stage() {
    prepare_second_stage
    build_image_from_source
    runs+=(rest)
    # These are the JIT's default settings, which quick.runsettings changes.
    check "Every test" run_tests rest 2 "cat != None" RunConfiguration.EnvironmentVariables.DOTNET_TieredPGO=1 \
        RunConfiguration.EnvironmentVariables.DOTNET_TC_CallCountThreshold=1E \
        RunConfiguration.EnvironmentVariables.DOTNET_EnableWriteXorExecute=1
    short_benchmarks
    check "The default tests with threads, a hundred times on a busy machine" .ci/repeat.sh
}
