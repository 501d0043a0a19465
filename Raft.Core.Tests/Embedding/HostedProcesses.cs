using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;

namespace Embedding;

/// <summary>Runs three processes of the scheduler or the election example, and kills their leader.</summary>
public sealed class HostedProcesses : IDisposable
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(60);

    private readonly Process[] _nodes;
    private readonly ConcurrentQueue<(int Node, string Text)> _output = [];

    private HostedProcesses(string name, string[] command, string[] addresses, string directory) =>
        _nodes = [.. addresses.Select((address, node) => Start(node, new ProcessStartInfo(command[0], [
            .. command[1..], $"--Raft:Address={address}", $"--Raft:Directory={name}-{node}", "--Raft:Timeout=00:01:00",
            .. addresses.Select((member, number) => $"--Raft:Members:{number}={member}"),
            "--Logging:LogLevel:Default=None"])
        {
            WorkingDirectory = directory,
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
        }))];

    /// <summary>Another node takes over the work, in a later term.</summary>
    /// <param name="command">Starts a node.</param>
    /// <param name="addresses">Three free addresses.</param>
    /// <param name="directory">Where the nodes keep their files.</param>
    public static void CheckElection(string[] command, string[] addresses, string directory)
    {
        using HostedProcesses cluster = new("election", command, addresses, directory);
        (int leader, string first) = cluster.WaitFor("working in term ");
        cluster._nodes[leader].Kill();
        string next = cluster.WaitFor("working in term ", except: leader).Remainder;
        if (long.Parse(next, CultureInfo.InvariantCulture) <= long.Parse(first, CultureInfo.InvariantCulture))
            throw new InvalidOperationException($"Work began in term {next}, after term {first}.");
    }

    /// <summary>Jobs that were scheduled under the killed leader still run, unless they were cancelled.</summary>
    /// <inheritdoc cref="CheckElection"/>
    public static void CheckScheduler(string[] command, string[] addresses, string directory)
    {
        using HostedProcesses cluster = new("scheduler", command, addresses, directory);
        cluster.Enter(0, "first 0", "first is scheduled");
        int leader = cluster.WaitFor("first runs").Node;
        int follower = (leader + 1) % 3;
        cluster.Enter(follower, "distant 3600", "distant is scheduled");
        cluster.Enter(follower, "second 2", "second is scheduled");
        cluster._nodes[leader].Kill();
        cluster.WaitFor("second runs");
        cluster.WaitFor("second is due", except: leader);
        cluster.WaitFor("node ", except: leader);
        cluster.Enter(follower, "distant", "distant is cancelled");
        cluster.Enter(follower, "third 0", "third is scheduled");
        cluster.WaitFor("third runs", except: leader);
    }

    public void Dispose()
    {
        foreach (Process node in _nodes)
            node.Dispose();
    }

    private Process Start(int node, ProcessStartInfo start)
    {
        Process process = ExternalProcess.Start(start);
        process.OutputDataReceived += (_, line) => _output.Enqueue((node, line.Data ?? ""));
        process.BeginOutputReadLine();
        return process;
    }

    private void Enter(int node, string line, string answer)
    {
        _nodes[node].StandardInput.WriteLine(line);
        WaitFor(answer);
    }

    /// <summary>
    /// Returns the first node that has printed a line with this beginning, and the rest of that line.
    /// </summary>
    private (int Node, string Remainder) WaitFor(string beginning, int except = -1)
    {
        for (Stopwatch watch = Stopwatch.StartNew(); watch.Elapsed < Limit; Thread.Sleep(10))
        {
            foreach ((int node, string text) in _output)
            {
                if (node != except && text.StartsWith(beginning, StringComparison.Ordinal))
                    return (node, text[beginning.Length..]);
            }
        }

        throw new TimeoutException($"No node printed '{beginning}':\n{string.Join('\n', _output)}");
    }
}
