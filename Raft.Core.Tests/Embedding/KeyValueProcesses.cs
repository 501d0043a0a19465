using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Text;
using NUnit.Framework;

namespace Raft.Core.Tests.Embedding;

/// <summary>Types commands into the example KeyValueStore, and reads its data at the port of each node.</summary>
internal sealed class KeyValueProcesses(string program, string directory) : IDisposable
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(60);

    // Long enough that frames arrive in pieces, and a snapshot takes several chunks.
    private static readonly string Padding = new('x', 5000);

    private readonly string[] _addresses = TestCluster.FreeAddresses(3);
    private readonly ConcurrentQueue<string> _log = [];
    private readonly List<Process> _started = [];
    private int _written;

    public static async Task CheckAsync(string program, string directory)
    {
        using KeyValueProcesses cluster = new(program, directory);
        Process console = cluster.Start(cluster._addresses);
        Assert.That(await console.StandardOutput.ReadLineAsync().WaitAsync(Limit), Does.StartWith("Ready"));
        await cluster.KillInTurnAsync();
        await cluster.ReplaceFirstDiskAsync();
    }

    public void Dispose()
    {
        _started.ForEach(process => process.Dispose());
        TestContext.Out.WriteLine(string.Join('\n', _log));
    }

    private async Task KillInTurnAsync()
    {
        for (int id = 1; id <= 3; id++)
        {
            await TypeAsync($"kill {id}");
            for (int end = _written + 45; _written < end; _written++)
                await TypeAsync($"set {_written} {_written}{Padding}");

            await TypeAsync($"start {id}");
            await AssertAllDataAsync(_addresses[id - 1]);
        }
    }

    /// <summary>All nodes restart, so the leader has to send a snapshot that it has found at its start.</summary>
    private async Task ReplaceFirstDiskAsync()
    {
        await TypeAsync("kill 1", "kill 2", "kill 3");
        Directory.Delete(Path.Combine(directory, "key-value", "node-1"), recursive: true);
        await TypeAsync("start 1");
        await UntilAsync("node 1 to listen", async () => await CallAsync(_addresses[0], "status") is not null);
        Assert.That(await CallAsync(_addresses[0], "set 0 lost"), Is.EqualTo("TRYAGAIN NotLeader"));

        await TypeAsync("start 2", "start 3");
        await LoggedAsync("Node 1 has another StoreId");
        await TypeAsync("kill 1", "remove 1", $"add 4 {_addresses[0]}");
        Start("node", "key-value", "4", _addresses[0]);
        await LoggedAsync("node 4: installed a snapshot");
        await AssertAllDataAsync(_addresses[0]);
    }

    /// <summary>The newest key comes first, because a stale read would miss it.</summary>
    private async Task AssertAllDataAsync(string address)
    {
        for (int key = _written - 1; key >= 0; key--)
        {
            string? reply = null;
            await UntilAsync($"a read at {address}", async () =>
                (reply = await CallAsync(address, $"get {key}"))?.Split(' ')[0] is not (null or "TRYAGAIN"));
            Assert.That(reply, Is.EqualTo($"VALUE {key}{Padding}"));
        }
    }

    /// <summary>Repeats a line after an unknown outcome. A change of members may then have been made already.</summary>
    private async Task TypeAsync(params string[] lines)
    {
        foreach (string line in lines)
        {
            (string? reply, int attempts) = (null, 0);
            await UntilAsync(line, async () =>
            {
                attempts++;
                await _started[0].StandardInput.WriteLineAsync(line);
                reply = await _started[0].StandardOutput.ReadLineAsync();
                return reply?.Split(' ')[0] != "UNKNOWN";
            });
            Assert.That(reply, attempts == 1 ? Is.AnyOf("OK") : Is.AnyOf("OK", "ERROR InvalidChange"), line);
        }
    }

    private Task LoggedAsync(string text) =>
        UntilAsync(text, () => Task.FromResult(_log.Any(line => line.Contains(text, StringComparison.Ordinal))));

    private Process Start(params string[] arguments)
    {
        Process process = ExternalProcess.StartPiped(
            new("dotnet", [program, .. arguments]) { WorkingDirectory = directory });
        _started.Add(process);
        process.ErrorDataReceived += (_, line) => _log.Enqueue(line.Data ?? "");
        process.BeginErrorReadLine();
        return process;
    }

    private static async Task UntilAsync(string what, Func<Task<bool>> isDone)
    {
        for (Stopwatch waited = Stopwatch.StartNew(); !await isDone().WaitAsync(Limit); await Task.Delay(20))
            Assert.That(waited.Elapsed, Is.LessThan(Limit), $"waiting for {what}");
    }

    /// <summary>Returns null if the node does not listen yet.</summary>
    private static async Task<string?> CallAsync(string address, string line)
    {
        try
        {
            using TcpClient client = new();
            await client.ConnectAsync(IPEndPoint.Parse(address));
            await client.GetStream().WriteAsync(Encoding.UTF8.GetBytes($"{line}\n"));
            return await new StreamReader(client.GetStream()).ReadLineAsync().WaitAsync(Limit);
        }
        catch (SocketException)
        {
            return null;
        }
    }
}
