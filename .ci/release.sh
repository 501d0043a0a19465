# shellcheck shell=bash
# The parts of .ci/run --release. On two cores, each may take 25 minutes.
records=$PWD/artifacts/parts
mapfile -t subjects < <(awk '/^[a-z]/ { print $1 }' .ci/subjects.txt)
parts=(gate "${subjects[@]}" soaks server-soak planted-libraries-{1,2,3} planted-server load large-machine
    newcomer newcomer-small newcomer-large)

# The soaks begin far above the seeds that tests use. Those of the server run for SECONDS,SEEDS: until both the
# time and the number of seeds are reached.
first_seed=1000000

checks_of_part() {
    case $part in
        gate) gate ;;
        soaks)
            ensure_built
            check "The soak of Raft" library_harness seeds "$first_seed" 3000
            check "The soak of the library's nodes" library_harness nodes "$first_seed" 300
            check "The soak of the store" library_harness stores "$first_seed" 300
            check "The soak of snapshots" server_harness generate-logs 180,40 "$first_seed"
            check "The soak of users" server_harness simulate-access 60,300 "$first_seed"
            check "The soak of several groups" server_harness simulate-groups 30,15 "$first_seed" ;;
        server-soak)
            ensure_built
            # Profile-guided optimization would take longer than it saves.
            export DOTNET_TieredPGO=0
            check "The soak of the server" server_harness simulate 150,300 "$first_seed" ;;
        planted-libraries-*) planted_bugs libraries "${part##*-}/3" ;;
        planted-server) planted_bugs server ;;
        load)
            prepare_long_tests
            check "Build the library's benchmark" build_library_benchmark
            short_benchmarks
            check "The default tests with threads, repeated on a busy machine" .ci/repeat.sh 2 ;;
        large-machine)
            prepare_long_tests
            large_machine_tests ;;
        newcomer) check "README's commands on a newcomer's machine" .ci/newcomer.sh ;;
        newcomer-small) check "README's tests on a newcomer's machine with one processor" .ci/newcomer.sh 1 ;;
        newcomer-large) check "README's tests on a newcomer's machine with 64 processors" .ci/newcomer.sh 64 ;;
        *) checks_of_subject ;;
    esac
}

planted_bugs() { # selection...
    ensure_built
    # Each bug starts several short processes, which these settings make cheaper.
    export DOTNET_TieredPGO=0 DOTNET_EnableWriteXorExecute=0 DOTNET_gcServer=0
    check "The planted bugs" library_harness planted "$@"
}

# The subjects include the tests of the targets PackageCheck and PublishCheck.
checks_of_subject() {
    prepare_long_tests
    case $part in
        upgrades) build_earlier_releases ;;
        walks) check "Build the previous release" build_previous_release ;;
        publishing) prepare_base_image ;;
        image)
            build_image
            build_image_from_source ;;
        packages)
            dotnet tool restore
            check "No shipped package has a high or critical advisory" \
                dotnet restore Redis.Server --force -warnaserror:NU1903,NU1904
            check "Nor does the package for StackExchange.Redis" \
                dotnet restore Redis.Server/InProcess --force -warnaserror:NU1903,NU1904
            check "The API of the previous release" dotnet cake --target=ApiCompatibility --built ;;
    esac
    long_tests subject "$part"
}

# A fixture would build its release itself, but the compiler would then compete with the servers of other fixtures.
build_earlier_releases() {
    local names name
    names=$(grep -ohP '(TestFixture|ServerAsync)\(Released\.\K\w+' Redis.Server.Tests/Long/Releases/*.cs | sort -u)
    for name in $names; do check "Build the release $name" build_release "$name"; done
}

recorded() { # part field
    if [ -e "$records/$1.txt" ]; then sed -n "s/^$2: //p" "$records/$1.txt"; fi
}

has_passed() { [ "$(recorded "$1" result)" = passed ] && [ "$(recorded "$1" sources)" = "$sources" ]; }

record() { # result seconds
    mkdir -p "$records"
    printf 'result: %s\ncommit: %s\nsources: %s\nminutes: %d.%d\n' \
        "$1" "$commit" "$sources" $(($2 / 60)) $(($2 % 60 / 6)) >"$records/$part.txt"
}

run_part() {
    local part=$1 start=$SECONDS commit status
    commit=$(git describe --always --dirty --exclude='*')
    step "Part $part"
    record unfinished 0

    # The subshell keeps the part's variables from the next part. In a condition, it would ignore "set -e".
    set +e
    (
        set -e
        trap wait EXIT
        results=$records/$part verdict checks_of_part
    )
    status=$?
    set -e
    if [ "$status" -eq 0 ]; then record passed $((SECONDS - start)); else record failed $((SECONDS - start)); fi
}

list_parts() {
    local part note
    for part in "${parts[@]}"; do
        if [ ! -e "$records/$part.txt" ]; then
            printf '%-20s not run\n' "$part"
            continue
        fi
        note=
        [ "$(recorded "$part" sources)" = "$sources" ] || note=", with other sources"
        printf '%-20s %-10s %5s min  at %s%s\n' \
            "$part" "$(recorded "$part" result)" "$(recorded "$part" minutes)" "$(recorded "$part" commit)" "$note"
    done
}

release() { # [--list | part...]
    local sources part wanted=("$@") open=()
    sources=$(digest_of_sources)
    if [ "$*" = --list ]; then
        list_parts
        return
    fi
    for part in "$@"; do
        [[ " ${parts[*]} " == *" $part "* ]] || { echo "There is no part $part. Choose from: ${parts[*]}" >&2; exit 2; }
    done

    # A record says nothing of these, so they must not change what a part runs.
    unset PROPERTY_SEED REDIS_ORACLE_SEED CHAOS_SEED TEST_SCALE REDIS_RAFT_SERVER
    [ $# -gt 0 ] || wanted=("${parts[@]}")
    for part in "${wanted[@]}"; do
        if [ $# -gt 0 ] || ! has_passed "$part"; then run_part "$part"; fi
        if [ "$(digest_of_sources)" != "$sources" ]; then
            git status --short
            echo "The sources have changed during the run, so the next part would test an old build." >&2
            exit 1
        fi
        has_passed "$part" || open+=("$part")
    done

    step "The parts"
    list_parts
    [ ${#open[@]} -eq 0 ] || { echo "Failed: ${open[*]}"; exit 1; }
    [ $# -gt 0 ] || echo "All parts have passed with these sources."
}
