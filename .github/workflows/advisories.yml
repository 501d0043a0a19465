# Advisories appear without a commit, so this runs every night, even when the nightly jobs of ci.yml are skipped.
name: Advisories

on:
  schedule:
    - cron: "7 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-dotnet@v6
        with: {global-json-file: global.json}
      - run: dotnet restore RedisOnRaft.slnx -p:FailOnAdvisories=true
