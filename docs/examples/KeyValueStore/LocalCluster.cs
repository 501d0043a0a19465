using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Text;

namespace KeyValueStore;

/// <summary>The operator and the client: runs three nodes as processes, and sends them the lines you type.</summary>
internal sealed class LocalCluster(string[] addresses) : IDisposable
{
    private const string Name = "key-value";
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(30);

    private readonly Dictionary<int, Process> _nodes = [];

    /// <returns>The exit code.</returns>
    public async Task<int> RunAsync()
    {
        // This folder holds the disks of all nodes, so while it is empty no earlier cluster can exist. The marker stays
        // until the cluster has formed, so that the next start completes what a failed one has begun.
        string marker = Path.Combine(Name, "forming");
        if (Directory.CreateDirectory(Name).GetDirectories() is [])
            File.Create(marker).Dispose();

        if (!Start(1) || !Start(2) || !Start(3) || (File.Exists(marker) && !await TryFormAsync()))
        {
            Console.Error.WriteLine("The cluster has not started. Remove the cause, and run the same command again.");
            return 1;
        }

        File.Delete(marker);
        Console.WriteLine("Ready. Type set KEY VALUE, get KEY, status, kill ID or start ID.");
        while (Console.ReadLine() is { } line)
        {
            Console.WriteLine(line.Split(' ') switch
            {
                ["kill", [>= '1' and <= '3' and char id]] => Kill(id - '0'),
                ["start", [>= '1' and <= '3' and char id]] => Start(id - '0') ? "OK" : "ERROR it has not started",
                _ => await AskAsync(line, addresses),
            });
        }

        return 0;
    }

    public void Dispose()
    {
        foreach (int id in _nodes.Keys.ToArray())
            Kill(id);
    }

    /// <summary>Waits until the node listens. Otherwise it has ended, and has printed why.</summary>
    private bool Start(int id)
    {
        Kill(id);
        string[] arguments = [typeof(Node).Assembly.Location, "node", Name, $"{id}", addresses[id - 1], "child"];
        _nodes[id] = Process.Start(
            new ProcessStartInfo("dotnet", arguments) { RedirectStandardInput = true, RedirectStandardOutput = true })!;
        Task<string?> greeting = _nodes[id].StandardOutput.ReadLineAsync();
        return greeting.Wait(Timeout) && greeting.Result is not null;
    }

    private string Kill(int id)
    {
        _nodes.Remove(id, out Process? node);
        node?.Kill();
        node?.WaitForExit();
        node?.Dispose();
        return "OK";
    }

    /// <summary>Node 1 refuses a step that was made before, so all of them can be repeated.</summary>
    private async Task<bool> TryFormAsync()
    {
        for (Stopwatch waited = Stopwatch.StartNew(); waited.Elapsed < Timeout; await Task.Delay(50))
        {
            foreach (string step in (string[])["bootstrap", $"add 2 {addresses[1]}", $"add 3 {addresses[2]}"])
                await AskAsync(step, addresses[..1]);

            if ((await AskAsync("status", addresses[..1])).EndsWith("voters 1 2 3", StringComparison.Ordinal))
                return true;
        }

        return false;
    }

    /// <summary>Retries only what was refused. Repeating an UNKNOWN write could apply it twice.</summary>
    private static async Task<string> AskAsync(string command, string[] nodes)
    {
        Stopwatch waited = Stopwatch.StartNew();
        for (int attempt = 0; ; attempt++)
        {
            string reply = await CallAsync(nodes[attempt % nodes.Length], command);
            if (reply.Split(' ') is ["MOVED", string leader])
                reply = await CallAsync(leader, command);

            if (reply.Split(' ')[0] is not ("TRYAGAIN" or "MOVED") || waited.Elapsed > Timeout)
                return reply;

            await Task.Delay(10);
        }
    }

    private static async Task<string> CallAsync(string address, string command)
    {
        using TcpClient client = new();
        string failure = $"TRYAGAIN {address} is down";
        try
        {
            await client.ConnectAsync(IPEndPoint.Parse(address)).WaitAsync(Timeout);
            failure = $"UNKNOWN {address} did not reply";
            await client.GetStream().WriteAsync(Encoding.UTF8.GetBytes($"{command}\n"));
            return await new StreamReader(client.GetStream()).ReadLineAsync().WaitAsync(Timeout) ?? failure;
        }
        catch (Exception exception) when (exception is SocketException or IOException or TimeoutException)
        {
            return failure;
        }
    }
}
