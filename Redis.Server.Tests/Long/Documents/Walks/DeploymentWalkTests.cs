using System.Globalization;
using System.Runtime.Versioning;
using NUnit.Framework;

namespace Redis.Server.Tests.Documents.Walks;

/// <summary>
/// Follows verbatim the manual's steps to deploy, operate, back up and restore nodes without raft.bootstrap, which
/// the production set-up does not cover.
/// </summary>
[Category("Long")]
[UnsupportedOSPlatform("windows")]
internal sealed class DeploymentWalkTests
{
    private const string ByHand = "Form a cluster by hand";
    private const string Growing = "Add nodes";
    private const string BackingUp = "Back up by hand";
    private const string Restoring = "Restore a backup";

    private Page _page = null!;
    private Machines _machines = null!;
    private int _steps;

    private Example Server => _page.Find(ByHand, "redis-raft-server --dir");

    private Example Status => _page.Find(ByHand, "redis-raft-server status");

    [SetUp]
    public async Task SetUp()
    {
        if (OperatingSystem.IsWindows())
            Assert.Ignore("Machines are made of namespaces, which Linux has.");
        _steps = 0;
        _page = Page.ReadAll("deployment.md", "operations.md", "backups.md", "restore.md");
        _machines = await Machines.StartAsync(5, machine => $"10.0.0.{machine}");
    }

    [TearDown]
    public void TearDown() => _machines?.Dispose();

    [Test]
    public async Task ThreeMachinesByHand_GrowToFive_AndABackupIsRestored()
    {
        await BuildByHandAsync();
        await GrowAsync();
        await BackUpAndRestoreAsync();
        Assert.That(_page.NotFollowed(ByHand, Growing, BackingUp, Restoring), Is.Empty, "every line was typed");
    }

    private async Task BuildByHandAsync()
    {
        foreach (int machine in (int[])[1, 2, 3])
            await StartAsync(machine);
        await FollowAsync(1, ByHand, "redis-cli -h node1.example RAFT.CLUSTER INIT");
        Example join = _page.Find(ByHand, "redis-cli -h node2.example RAFT.CLUSTER JOIN");
        await _machines.FollowAsync(1, join);
        await _machines.FollowAsync(1, join.With("node2", "node3"));
        await EverybodyVotesAsync(1, 3);
        await KeepsDataAsync(1, "three nodes");
    }

    private async Task GrowAsync()
    {
        foreach (int machine in (int[])[4, 5])
            await StartAsync(machine);
        Example join = _page.Find(Growing, "redis-cli -h node4.example RAFT.CLUSTER JOIN");
        await _machines.FollowAsync(4, join);
        await _machines.FollowAsync(5, join.With("node4", "node5"));
        await EverybodyVotesAsync(1, 5);
        await KeepsDataAsync(5, "five nodes");
    }

    private async Task BackUpAndRestoreAsync()
    {
        await _machines.FollowAsync(2, WithoutNames(_page.Find(BackingUp, "redis-raft-server backup")));
        foreach (int machine in Enumerable.Range(1, 5))
            await _machines.CutPowerAsync(machine);
        foreach (int machine in (int[])[1, 2, 3])
        {
            _machines.Wipe(machine);
            await StartAsync(machine);
        }

        await _machines.FollowAsync(2, WithoutNames(_page.Find(Restoring, "redis-raft-server restore")));
        await EverybodyVotesAsync(2, 3);
        await KeepsDataAsync(2, "restored");
    }

    /// <summary>Ids of groups and backups differ in each run.</summary>
    private static Example WithoutNames(Example example) =>
        example.With("139d2eae", "…").With("5f0d8bb3", "…").With("20260731T041500Z", "…")
            .With("2026-07-31 04:15:00", "…");

    private Task FollowAsync(int machine, string section, string beginning) =>
        _machines.FollowAsync(machine, _page.Find(section, beginning));

    private async Task StartAsync(int machine)
    {
        await _machines.FollowAsync(machine, _page.Find(ByHand, "mkdir"));
        await _machines.LeaveRunningAsync(machine, Server.With("node1.example", $"node{machine}.example"));
        await AnswersAsync(machine);
    }

    private Task AnswersAsync(int machine) =>
        Eventually.TrueAsync($"node{machine} to answer\n{_machines.OutputOf(machine)}", async () =>
        (await _machines.TypeAsync(machine, $"redis-cli -h node{machine}.example PING")).StartsWith("PONG",
            StringComparison.Ordinal));

    /// <summary>Waits until status shows the expected members and all have applied the same entries.</summary>
    private Task EverybodyVotesAsync(int machine, int nodes) =>
        Eventually.TrueAsync($"{nodes} nodes to vote", async () =>
    {
        string shown = await _machines.TypeAsync(machine,
            Status.Command.Replace("node1", $"node{machine}", StringComparison.Ordinal));
        string[] rows = [.. shown.Split('\n').Where(row => row.Contains(".example:6379", StringComparison.Ordinal))];
        return rows.Length == nodes
            && rows.All(row => row.Split(' ', StringSplitOptions.RemoveEmptyEntries) is [_, _, "leader" or "follower",
                "yes", _, "0", ..])
            && rows.Count(row => row.Contains(" leader ", StringComparison.Ordinal)) == 1;
    });

    /// <summary>
    /// Checks the writes of all earlier steps and adds another. An election may be in progress, so all of this may be
    /// retried.
    /// </summary>
    private async Task KeepsDataAsync(int machine, string step)
    {
        await NumberAsync(machine, $"SADD steps '{step}'");
        Assert.That(await NumberAsync(machine, "SCARD steps"), Is.EqualTo(++_steps), step);
    }

    private async Task<int> NumberAsync(int machine, string command) => int.Parse(
        await Eventually.GetAsync($"a number from {command}", async () =>
            (await _machines.TypeAsync(machine, $"redis-cli -c -h node{machine}.example {command}")).Trim()
                is { Length: > 0 } reply && reply.All(char.IsAsciiDigit) ? reply : null),
        CultureInfo.InvariantCulture);
}
