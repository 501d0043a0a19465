using System.Globalization;
using System.Text.Json;
using Embedding;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.StateMachines;

/// <summary>
/// A job queue whose second build has a new command, a changed line of Apply and an added validation, in separate
/// processes under load. Every restart is a kill. Two nodes have snapshots at different entries, and one has none.
/// </summary>
[Category("Long")]
public sealed class VersionedDeployTests
{
    [Test]
    public void NewLogic_IsDeployed_RolledBack_AndActivated()
    {
        using TemporaryDirectory directory = new();
        string[] program = [typeof(VersionedDeployTests).Assembly.Location, "versioned"];
        string[] old = [.. program, "1", "1"], held = [.. program, "2", "1"], offered = [.. program, "2", "2"];
        using CounterProcesses nodes = new("dotnet", old, TestCluster.FreeAddresses(3), directory.Path);
        for (int node = 0; node < 3; node++)
            nodes.Start(node);

        int cost = 0;
        foreach ((int node, string[] build) in ((int, string[])[])[(0, offered), (1, offered), (0, old), (0, offered)])
        {
            nodes.Ask(node, "10", $"{cost += 10}");
            nodes.Ask(node, "snapshot", "taken");
            nodes.Start(node, build);
            nodes.Ask(node, "500", $"{cost += 500}");
            nodes.Ask(node, "halve", "not yet");
        }

        nodes.Start(2, held);
        nodes.Ask(2, "10", $"{cost += 10}");
        nodes.Start(2, offered);
        for (int node = 0; node < 3; node++)
        {
            nodes.Ask(node, "await", "version 2");
            nodes.Ask(node, "10", $"{cost += 20}");
            nodes.Ask(node, "500", "refused");
            nodes.Ask(node, "halve", $"{cost /= 2}");
        }

        nodes.Ask(1, "snapshot", "taken");
        nodes.Start(0, old);
        nodes.Ask(0, "", "Application version 2 is active in the cluster, but this node's ApplicationVersion is 1. "
            + "Start a build that offers 2 or more.");
        for (int node = 0; node < 3; node++)
        {
            nodes.Start(node, offered);
            nodes.Ask(node, "0", $"{cost}");
        }

        nodes.Ask(0, "compare", "3 agree");
    }

    /// <summary>A node that proposes all the time, and answers each line of its input.</summary>
    internal static async Task<int> RunNodeAsync(int build, int offer, string[] addresses)
    {
        Jobs jobs = build == 1 ? new FirstBuild() : new SecondBuild();
        RaftNodeOptions options = new()
        {
            Directory = $"node-{addresses[0].Split(':')[1]}",
            Address = addresses[0],
            Members = addresses,
            Timeout = TimeSpan.FromMinutes(1),
            ApplicationVersion = offer,
        };
        try
        {
            await using RaftNode<long> node = await RaftNode.StartAsync(options, jobs);
            while (true)
            {
                Task<string?> reading = Task.Run(Console.ReadLine);
                while (!await reading.EndsWithinAsync(TimeSpan.FromMilliseconds(5)))
                    await jobs.ProposeAsync(new Command("load", 1), Guid.NewGuid());

                if (await reading is not { } line)
                    return 0;

                Console.WriteLine(await AnswerAsync(node, jobs, line));
            }
        }
        catch (StorageException refusal)
        {
            Console.ReadLine();
            Console.WriteLine(refusal.Message);
            return 1;
        }
    }

    private static async Task<string> AnswerAsync(RaftNode<long> node, Jobs jobs, string line)
    {
        switch (line)
        {
            case "snapshot":
                await node.TakeSnapshotAsync();
                return "taken";
            case "await":
                await TestCluster.UntilAsync(() => node.ActiveVersion > 1, seconds: 60);
                return $"version {node.ActiveVersion}";
            case "compare":
                // A member that lags may decline a comparison.
                StateComparison found = await node.CompareStatesAsync();
                for (int attempt = 0; attempt < 100 && found is { Agreeing.Count: < 3, Differing.Count: 0 }; attempt++)
                    found = await node.CompareStatesAsync();

                return $"{found.Agreeing.Count} agree";
            case "halve":
                return jobs.ActiveVersion < 2 ? "not yet" : $"{await jobs.ProposeAsync(new(line, 0), Guid.NewGuid())}";
        }

        try
        {
            Command add = new("add", int.Parse(line, CultureInfo.InvariantCulture));
            return $"{await jobs.ProposeAsync(add, Guid.NewGuid())}";
        }
        catch (ArgumentException)
        {
            return "refused";
        }
    }

    private sealed record Command(string Kind, int Size);

    private abstract class Jobs() : RaftStateMachine<Dictionary<string, long>, Command, long>(
        new() { ["add"] = 0, ["load"] = 0 }, JsonSerializerOptions.Default)
    {
        protected override Action<Stream>? CaptureDigest() => CaptureJsonDigest();
    }

    private sealed class FirstBuild : Jobs
    {
        protected override long Apply(Command command) => command.Kind is "add" or "load"
            ? State[command.Kind] += command.Size : throw new NotSupportedException();
    }

    private sealed class SecondBuild : Jobs
    {
        protected override long Apply(Command command) => command switch
        {
            { Kind: "halve" } => State["add"] /= 2,
            { Size: > 100 } when ActiveVersion >= 2 => throw new ArgumentException("The job is too large."),
            _ => State[command.Kind] += (ActiveVersion >= 2 ? 2 : 1) * command.Size,
        };
    }
}
