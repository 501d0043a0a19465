# The same scripts and Cake targets that anybody can call. Each push runs .ci/run --full. A tag v1.2.3 is released.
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
  PUBLISH_PROJECT_URL: ${{ github.server_url }}/${{ github.repository }}

jobs:
  # A night skips a commit that an earlier night has passed. A run by hand never does.
  history:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      actions: read
    outputs:
      passed: ${{ steps.look.outputs.passed }}
    steps:
      - id: look
        if: github.event_name == 'schedule'
        env: {GH_TOKEN: "${{ github.token }}"}
        run: |
          runs="repos/$GITHUB_REPOSITORY/actions/workflows/ci.yml/runs"
          passed=$(gh api "$runs?head_sha=$GITHUB_SHA&event=schedule&status=success" --jq '.total_count > 0')
          echo "passed=$passed" >> "$GITHUB_OUTPUT"

  # The other jobs need this one, and are skipped with it.
  due:
    needs: history
    if: needs.history.outputs.passed != 'true'
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - run: echo "Checking $GITHUB_SHA"

  gate:
    needs: due
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ (github.event_name == 'push' || github.event_name == 'pull_request') && 180 || 350 }}
    steps:
      # With the history: a test upgrades a cluster of an earlier release, which it builds.
      - uses: actions/checkout@v7
        with: {fetch-depth: 0}
      - uses: actions/setup-dotnet@v6
        with: {global-json-file: global.json}
      - uses: actions/setup-node@v7
        with: {node-version: 26}
      - uses: mamba-org/setup-micromamba@v3
        with: {init-shell: none}
      # The tests of the manual make machines of user namespaces, and those of full disks mount file systems as root.
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: sudo git config --system --add safe.directory '*'
      - if: github.event_name == 'push' || github.event_name == 'pull_request'
        run: sudo -H env "PATH=$PATH" "DOTNET_ROOT=$DOTNET_ROOT" .ci/run --full
      - if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
        run: sudo -H env "PATH=$PATH" "DOTNET_ROOT=$DOTNET_ROOT" TEST_SCALE=10 .ci/run --nightly
      - uses: actions/upload-artifact@v7
        if: failure()
        with: {name: test-results, path: artifacts/test-results}
      - if: ${{ !cancelled() && hashFiles('artifacts/benchmarks/allocations.md') != '' }}
        run: cat artifacts/benchmarks/allocations.md >> "$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with: {name: microbenchmarks, path: artifacts/benchmarks, if-no-files-found: ignore, overwrite: true}

  list-parts:
    needs: due
    if: startsWith(github.ref, 'refs/tags/v') || github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v7
      - id: list
        shell: bash
        run: |
          names=$(.ci/run --release --list | cut -d ' ' -f 1 | jq -Rnc '[inputs]')
          echo "names=$names" >> "$GITHUB_OUTPUT"

  # The parts of .ci/run --release. Each machine also builds and installs what its part needs.
  parts:
    needs: list-parts
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list-parts.outputs.names) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0}
      - uses: actions/setup-dotnet@v6
        with: {global-json-file: global.json}
      - uses: actions/setup-node@v7
        with: {node-version: 26}
      - uses: mamba-org/setup-micromamba@v3
        with: {init-shell: none}
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: sudo git config --system --add safe.directory '*'
      - run: sudo -H env "PATH=$PATH" "DOTNET_ROOT=$DOTNET_ROOT" .ci/run --release ${{ matrix.part }}
      - uses: actions/upload-artifact@v7
        if: failure()
        with: {name: "part-${{ matrix.part }}", path: artifacts/parts}

  # README's commands in a new copy. It runs beside the gate, which has no time for a second build.
  newcomer:
    needs: due
    strategy:
      fail-fast: false
      matrix:
        processors: ['', 1, 64]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-dotnet@v6
        with: {global-json-file: global.json}
      - run: .ci/newcomer.sh ${{ matrix.processors }}

  # README's test command on the other systems.
  test:
    needs: due
    strategy:
      fail-fast: false
      matrix:
        runner: [macos-15, windows-2025]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-dotnet@v6
        with: {global-json-file: global.json}
      - run: dotnet test -c Release

  packages:
    needs: due
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0}
      - uses: actions/setup-dotnet@v6
        with: {global-json-file: global.json}
      - run: dotnet tool restore
      - run: dotnet cake --target=PackageCheck --target=ApiCompatibility
      - run: dotnet cake --target=ApiReference
      - uses: actions/upload-artifact@v7
        with: {name: api-reference, path: artifacts/api, overwrite: true}

  publish:
    needs: due
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0}
      - uses: actions/setup-dotnet@v6
        with: {global-json-file: global.json}
      - run: sudo apt-get update && sudo apt-get install -y --no-install-recommends redis-server redis-tools && sudo service redis-server stop
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: dotnet tool restore
      - run: dotnet cake --target=PublishCheck
      - run: dotnet cake --target=Release
      - uses: actions/upload-artifact@v7
        with: {name: release, path: artifacts/release, overwrite: true}

  # Each archive on its platform. The release leaves out a platform that fails here, and needs only linux-x64.
  start:
    needs: publish
    strategy:
      fail-fast: false
      matrix:
        include:
          - {runner: ubuntu-24.04, platform: linux-x64, program: redis-raft-server}
          - {runner: ubuntu-24.04-arm, platform: linux-arm64, program: redis-raft-server}
          - {runner: macos-15, platform: osx-arm64, program: redis-raft-server}
          - {runner: windows-2025, platform: win-x64, program: redis-raft-server.exe}
    runs-on: ${{ matrix.runner }}
    continue-on-error: ${{ matrix.platform != 'linux-x64' }}
    # A job that times out is cancelled, and would stop the release. So the steps have shorter limits, and only fail.
    timeout-minutes: 55
    defaults:
      run: {shell: bash}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-dotnet@v6
        with: {global-json-file: global.json}
      - uses: actions/download-artifact@v8
        with: {name: release, path: artifacts/release}
      - run: .ci/publish.sh start artifacts ${{ matrix.platform }} 6379
        timeout-minutes: 5
      - run: dotnet test -c Release Redis.Server.Tests --filter FullyQualifiedName~PublishedProgramTests
        timeout-minutes: 20
        env:
          REDIS_RAFT_SERVER: ${{ github.workspace }}/artifacts/program/${{ matrix.program }}
      - if: runner.os == 'Linux'
        timeout-minutes: 20
        run: |
          .ci/install.sh builder artifacts/tools
          sudo buildah pull docker.io/library/debian:bookworm-slim
          sudo env BUILDAH_ISOLATION=chroot "PUBLISH_PROJECT_URL=$PUBLISH_PROJECT_URL" \
            .ci/publish.sh images artifacts ${{ matrix.platform }}
      - uses: actions/upload-artifact@v7
        if: startsWith(github.ref, 'refs/tags/v')
        with: {name: "started-${{ matrix.platform }}", path: artifacts/started, overwrite: true}

  # Both images, compose.yml, and the chart in a Kubernetes of one machine.
  containers:
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    defaults:
      run: {shell: bash}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with: {name: release, path: downloaded}
      - name: Compose, from source
        env: {COMPOSE_FILE: docs/deploy/compose.yml}
        run: |
          docker compose -f docs/deploy/compose.yml up --wait
          for node in 1 2 3; do
            timeout 60 sh -c "until docker compose exec -T node$node health-check.sh ready; do sleep 1; done"
            test "$(docker compose exec -T "node$node" redis-cli -p $((6378 + node)) INCR count)" = "$node"
          done
          docker compose down --volumes
      - name: In place of Redis, from source
        run: |
          docker build -f docs/deploy/Dockerfile --build-arg SDK=mcr.microsoft.com/dotnet/sdk:11.0 \
            --target standalone -t redis-on-raft:standalone .
          docker compose -p single -f - up --wait <<END
          services:
            redis:
              image: redis-on-raft:standalone
              container_name: single
              command: sh -c 'redis-server --appendonly yes'
              volumes: ["$RUNNER_TEMP/data:/data"]
          END
          timeout 60 sh -c 'until docker exec single redis-cli PING; do sleep 1; done'
          test "$(docker exec single redis-cli INCR count)" = 1
      - name: Build the image from the published program
        run: |
          mkdir image
          tar xzf downloaded/redis-raft-server-*-linux-x64.tar.gz --strip-components=1 -C image
          docker build -f docs/deploy/Dockerfile -t redis-on-raft:ci image
      - name: The chart, and a rollout that changes the password
        run: |
          kind create cluster --wait 5m
          kind load docker-image redis-on-raft:ci
          helm install redis-raft docs/deploy/helm --set image.tag=ci,antiAffinity=false
          kubectl rollout status statefulset redis-raft --timeout 5m
          test "$(kubectl exec redis-raft-0 -- redis-cli -h redis-raft-clients INCR count)" = 1
          kubectl create secret generic login --from-literal=password=for-this-job
          helm upgrade redis-raft docs/deploy/helm --reuse-values --set passwordSecret=login
          kubectl rollout status statefulset redis-raft --timeout 5m
          test "$(kubectl exec redis-raft-1 -- redis-cli -h redis-raft-clients INCR count)" = 2
      - if: failure()
        run: |
          docker logs single || true
          docker compose -f docs/deploy/compose.yml logs || true
          kubectl describe pods
          kubectl logs -l app=redis-raft --prefix --tail 100

  # Nodes for arm64 and x64 in one cluster. Debian 13 has qemu 10.
  arm64:
    needs: due
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    container: debian:13
    timeout-minutes: 40
    steps:
      - run: |
          dpkg --add-architecture arm64
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates curl git libicu76 qemu-user libstdc++6:arm64 libssl3t64:arm64
      - uses: actions/checkout@v7
      - uses: actions/setup-dotnet@v6
        with: {global-json-file: global.json}
      - run: dotnet tool restore
      - run: dotnet cake --target=Arm64

  # "test" and "containers" have never run: add each to "needs" once it has passed.
  release:
    if: startsWith(github.ref, 'refs/tags/v')
    needs: [gate, parts, packages, start]
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    permissions:
      contents: write
      packages: write
      id-token: write
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-dotnet@v6
        with: {global-json-file: global.json}
      - uses: mamba-org/setup-micromamba@v3
        with: {init-shell: none}
      - uses: actions/download-artifact@v8
        with: {name: release, path: artifacts/release}
      - uses: actions/download-artifact@v8
        with: {pattern: "started-*", path: artifacts/started, merge-multiple: true}
      # Without root, buildah needs a user namespace.
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: .ci/install.sh publisher "$RUNNER_TEMP/tools"
      # Trusted publishing: the feed gives this job a short-lived key.
      - id: feed
        if: vars.NUGET_USER != ''
        uses: NuGet/login@v1.2.0
        with: {user: "${{ vars.NUGET_USER }}"}
      - run: PATH="$RUNNER_TEMP/tools/helm/bin:$PATH" .ci/publish.sh release artifacts "$GITHUB_REF_NAME"
        env:
          PUBLISH_API: ${{ github.api_url }}/repos/${{ github.repository }}
          PUBLISH_API_TOKEN: ${{ github.token }}
          PUBLISH_REGISTRY: ghcr.io/${{ github.repository_owner }}
          PUBLISH_REGISTRY_LOGIN: ${{ github.actor }}:${{ github.token }}
          PUBLISH_FEED: https://api.nuget.org/v3/index.json
          PUBLISH_FEED_KEY: ${{ steps.feed.outputs.NUGET_API_KEY || secrets.NUGET_API_KEY }}

  nightly:
    needs: due
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    strategy:
      fail-fast: false
      matrix:
        command:
          - sudo apt-get install -y --no-install-recommends wine wine64 && dotnet cake --target=Wine
          - export PROPERTY_SEED=$RANDOM$RANDOM && echo "seed $PROPERTY_SEED" && dotnet test -c Release
          - dotnet cake --target=Explore
          - dotnet cake --target=Soak --minutes=60
          - dotnet cake --target=ServerSoak --minutes=60
          - dotnet run -c Release --project Redis.Server.Tests -- simulate-groups 1800 $RANDOM$((RANDOM % 10))000
          - dotnet cake --target=Differential --minutes=30
          - dotnet cake --target=KillLoop --rounds=100
          - dotnet cake --target=KillLoop --replica --minutes=60
          - dotnet cake --target=Chaos --minutes=60
          - dotnet cake --target=Chaos --minutes=60 --groups=3
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-dotnet@v6
        with: {global-json-file: global.json}
      - run: sudo apt-get update && sudo apt-get install -y --no-install-recommends redis-server redis-tools && sudo service redis-server stop
      - uses: mamba-org/setup-micromamba@v3
        with: {init-shell: none}
      - run: |
          micromamba create -y -p "$RUNNER_TEMP/redis8" -c conda-forge redis-server=8.8.0
          echo "REDIS8_SERVER=$RUNNER_TEMP/redis8/bin/redis-server" >> "$GITHUB_ENV"
      - run: dotnet tool restore
      - run: ${{ matrix.command }}
      - uses: actions/upload-artifact@v7
        if: failure()
        with: {name: "failed-${{ strategy.job-index }}", path: artifacts/chaos, if-no-files-found: ignore}

  # The run's page shows the tables and the trend. Only a crash or a regression fails the job.
  benchmark:
    needs: due
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    env:
      HISTORY_KEY: benchmark-${{ github.run_id }}-${{ github.run_attempt }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-dotnet@v6
        with: {global-json-file: global.json}
      - uses: mamba-org/setup-micromamba@v3
        with: {init-shell: none}
      - run: sudo apt-get update && sudo apt-get install -y --no-install-recommends etcd-server && sudo service etcd stop
      - run: micromamba create -y -p "$RUNNER_TEMP/redis8" -c conda-forge redis-server=8.8.0
      - run: dotnet build benchmarks -c Release
      - run: dotnet build benchmarks/LibraryBenchmark -c Release --artifacts-path "$RUNNER_TEMP/library"
      - uses: actions/cache/restore@v5
        with: {path: history, key: "${{ env.HISTORY_KEY }}", restore-keys: benchmark-}
      - id: measure
        run: |
          PATH="$RUNNER_TEMP/redis8/bin:$PATH" python3 .ci/benchmarks.py history "$(date -u +%F-%H%M)-${GITHUB_SHA::8}" \
            benchmarks/bin/Release/net11.0/benchmarks "$RUNNER_TEMP/library/bin/LibraryBenchmark/release/LibraryBenchmark" \
            >> "$GITHUB_STEP_SUMMARY"
      - uses: actions/cache/save@v5
        if: ${{ !cancelled() && steps.measure.outcome != 'skipped' }}
        with: {path: history, key: "${{ env.HISTORY_KEY }}"}
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() && steps.measure.outcome != 'skipped' }}
        with: {name: benchmark-history, path: history, retention-days: 90, overwrite: true}
