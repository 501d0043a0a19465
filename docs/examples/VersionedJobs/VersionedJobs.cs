using System.Collections.Immutable;
using System.Net.Sockets;
using System.Text.Json;
using Raft.Storage;

namespace Embedding;

public closed record Command;

public sealed record Add(string Job) : Command;

public sealed record Clear : Command;

/// <summary>
/// A list of jobs in its second version. Version 1 added any job. Version 2 refuses a long name, ignores a job that is
/// already listed, and can clear the list.
/// </summary>
public sealed class VersionedJobs()
    : RaftStateMachine<ImmutableList<string>, Command, int>([], JsonSerializerOptions.Default)
{
    protected override bool IsStateImmutable => true;

    /// <summary>Runs one node; its own address comes first. With --hold before it, the node offers version 1.</summary>
    public static async Task<int> Main(string[] arguments)
    {
        bool holds = arguments is ["--hold", ..];
        string[] addresses = arguments[(holds ? 1 : 0)..] is [_, ..] given ? given : ["127.0.0.1:7001"];
        RaftNodeOptions options = new()
        {
            ClusterName = "versioned-jobs",
            Directory = $"node-jobs-{addresses[0].Split(':')[^1]}",
            Address = addresses[0],
            Members = addresses,

            // Both numbers describe Apply, so they are in the code. An argument may only hold the newest one back.
            OldestApplicationVersion = 1,
            ApplicationVersion = holds ? 1 : 2,
        };
        try
        {
            VersionedJobs jobs = new();
            await using RaftNode<int> node = await RaftNode.StartAsync(options, jobs);
            await Console.Error.WriteLineAsync("Type a job to add it, 'clear', 'retire', or an empty line to list.");
            while (await Console.In.ReadLineAsync() is { } line)
                Console.WriteLine(await jobs.AnswerAsync(node, line));

            return 0;
        }
        catch (Exception e) when (e is StorageException or SocketException or ArgumentException)
        {
            await Console.Error.WriteLineAsync(e.Message); // the port is in use, or the cluster needs version 2
            return 1;
        }
    }

    protected override int Apply(Command command)
    {
        State = command switch
        {
            Add { Job.Length: > 20 } when ActiveVersion >= 2 =>                    // a new validation
                throw new ArgumentException("The name is too long."),
            Add add when ActiveVersion >= 2 && State.Contains(add.Job) => State,   // a changed rule
            Add add => State.Add(add.Job),
            Clear => [],                                                           // a new command
        };
        return State.Count;
    }

    // The nodes compare their states, which reveals a change of Apply that lacks its branch.
    protected override Action<Stream>? CaptureDigest() => CaptureJsonDigest();

    /// <summary>Afterwards, the next build may drop the branches of version 1, and name 2 as its oldest.</summary>
    private static async Task<string> RetireAsync(RaftNode<int> node)
    {
        await node.RetireVersionsBeforeAsync(2);
        return $"The oldest version in use is {node.OldestVersionInUse}.";
    }

    private async Task<string> AnswerAsync(RaftNode<int> node, string line)
    {
        try
        {
            return line switch
            {
                "" => await ReadAsync(jobs => $"version {ActiveVersion}: {string.Join(", ", jobs)}"),
                "clear" when await ReadAsync(_ => ActiveVersion) < 2 => "Not all nodes can clear the list yet.",
                "clear" => $"{await ProposeAsync(new Clear())} listed",
                "retire" when await ReadAsync(_ => ActiveVersion) < 2 => "Version 1 is still active.",
                "retire" => await RetireAsync(node),
                _ => $"{await ProposeAsync(new Add(line))} listed",
            };
        }
        catch (Exception e) when (e is ArgumentException or RaftUnavailableException or RaftOutcomeUnknownException)
        {
            return e.Message;
        }
    }
}
