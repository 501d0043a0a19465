# The same Cake targets that anybody can call; .ci/run is the gate that a change has to pass. A tag v1.2.3 is released.
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  DOTNET_NOLOGO: 1
  DOTNET_CLI_TELEMETRY_OPTOUT: 1

jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      # With the history: a test upgrades a cluster of an earlier release, which it builds.
      - uses: actions/checkout@v5
        with: {fetch-depth: 0}
      - uses: actions/setup-dotnet@v5
        with: {global-json-file: global.json}
      - run: .ci/run

  # README's test command on the other systems.
  test:
    strategy:
      fail-fast: false
      matrix:
        runner: [macos-15, windows-2025]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-dotnet@v5
        with: {global-json-file: global.json}
      - run: dotnet test -c Release

  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0}
      - uses: actions/setup-dotnet@v5
        with: {global-json-file: global.json}
      - run: dotnet tool restore
      - run: dotnet cake --target=PackageCheck --target=ApiCompatibility

  publish:
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-dotnet@v5
        with: {global-json-file: global.json}
      - run: sudo apt-get update && sudo apt-get install -y --no-install-recommends redis-tools
      - run: dotnet tool restore
      - run: dotnet cake --target=PublishCheck
      - run: dotnet cake --target=Release
      - uses: actions/upload-artifact@v5
        with: {name: release, path: artifacts/release}

  # The files for other platforms, on those.
  start:
    needs: publish
    strategy:
      fail-fast: false
      matrix:
        include:
          - {runner: ubuntu-24.04-arm, platform: linux-arm64, program: redis-raft-server}
          - {runner: macos-15, platform: osx-arm64, program: redis-raft-server}
          - {runner: windows-2025, platform: win-x64, program: redis-raft-server.exe}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    defaults:
      run: {shell: bash}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-dotnet@v5
        with: {global-json-file: global.json}
      - uses: actions/download-artifact@v5
        with: {name: release, path: downloaded}
      - run: |
          cd downloaded
          case ${{ matrix.platform }} in
            win-*) unzip -q redis-raft-server-*-${{ matrix.platform }}.zip ;;
            *) tar xzf redis-raft-server-*-${{ matrix.platform }}.tar.gz ;;
          esac
          mv redis-raft-server-*-${{ matrix.platform }} program
      - run: dotnet test -c Release Redis.Server.Tests --filter FullyQualifiedName~PublishedProgramTests
        env:
          REDIS_RAFT_SERVER: ${{ github.workspace }}/downloaded/program/${{ matrix.program }}

  release:
    if: startsWith(github.ref, 'refs/tags/v')
    needs: [gate, test, packages, publish, start]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-dotnet@v5
        with: {global-json-file: global.json}
      - uses: actions/download-artifact@v5
        with: {name: release, path: release}
      - name: The tag is the version of Directory.Build.props
        run: grep -q "<VersionPrefix>${GITHUB_REF_NAME#v}</VersionPrefix>" Directory.Build.props
      - run: (cd release && sha256sum -c SHA256SUMS)
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes release/*
        env:
          GH_TOKEN: ${{ github.token }}
      - name: The packages, where a key for NuGet is kept
        run: '[ -z "$KEY" ] || dotnet nuget push "release/*.nupkg" --api-key "$KEY" --source https://api.nuget.org/v3/index.json'
        env:
          KEY: ${{ secrets.NUGET_API_KEY }}

  nightly:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    strategy:
      fail-fast: false
      matrix:
        command:
          - dotnet cake --target=PlantedBugList
          - dotnet cake --target=PlantedBugs
          - sudo apt-get install -y --no-install-recommends wine wine64 && dotnet cake --target=Wine
          - dotnet cake --target=Soak --minutes=60
          - dotnet cake --target=ServerSoak --minutes=60
          - dotnet run -c Release --project Redis.Server.Tests -- simulate-groups 1800 $RANDOM$((RANDOM % 10))000
          - dotnet cake --target=Differential --minutes=30
          - dotnet cake --target=KillLoop --rounds=100
          - dotnet cake --target=KillLoop --replica --minutes=60
          - dotnet cake --target=Chaos --minutes=60
          - dotnet cake --target=Chaos --minutes=60 --groups=3
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-dotnet@v5
        with: {global-json-file: global.json}
      - run: sudo apt-get update && sudo apt-get install -y --no-install-recommends redis-server redis-tools && sudo service redis-server stop
      - run: dotnet tool restore
      - run: ${{ matrix.command }}
      - uses: actions/upload-artifact@v5
        if: failure()
        with: {name: "failed-${{ strategy.job-index }}", path: artifacts/chaos, if-no-files-found: ignore}

  benchmark:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-dotnet@v5
        with: {global-json-file: global.json}
      - run: sudo apt-get update && sudo apt-get install -y --no-install-recommends redis-server redis-tools && sudo service redis-server stop
      - run: dotnet tool restore
      # The history: a file a night with ratios, machine and commit. Each night takes over those before it, and adds one.
      - uses: actions/cache@v4
        with: {path: history, key: "benchmark-${{ github.run_id }}", restore-keys: benchmark-}
      - run: dotnet cake --target=ClusterBenchmark --rounds=3 --recorded=docs/cluster-benchmark.json --output="history/$(date -u +%F)-${GITHUB_SHA::8}.json"
      - run: dotnet cake --target=LibraryBenchmark --libraries=raft,dotnext,kommander --failover --output="history/$(date -u +%F)-${GITHUB_SHA::8}-library.md"
        if: ${{ !cancelled() }}
      - uses: actions/upload-artifact@v5
        if: always()
        with: {name: benchmark-history, path: history, retention-days: 90}
