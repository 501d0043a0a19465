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

    public async Task RunAsync()
    {
        // This folder holds the disks of all nodes, so without it no earlier cluster can exist.
        bool isNew = !Directory.Exists(Name);
        for (int id = 1; id <= 3; id++)
            Start(id);

        if (isNew)
        {
            await ExpectAsync("bootstrap", "OK");
            await AskAsync($"add 2 {addresses[1]}", addresses[..1]);
            await AskAsync($"add 3 {addresses[2]}", addresses[..1]);
            await ExpectAsync("status", "voters 1 2 3");
        }

        Console.WriteLine("Ready. Type set KEY VALUE, get KEY, status, kill ID or start ID.");
        while (Console.ReadLine() is { } line)
        {
            Console.WriteLine(line.Split(' ') switch
            {
                ["kill", [>= '1' and <= '3' and char id]] => Kill(id - '0'),
                ["start", [>= '1' and <= '3' and char id]] => Start(id - '0'),
                _ => await AskAsync(line, addresses),
            });
        }
    }

    public void Dispose()
    {
        foreach (int id in _nodes.Keys.ToArray())
            Kill(id);
    }

    private string Start(int id)
    {
        Kill(id);
        string program = typeof(Node).Assembly.Location;
        _nodes[id] = Process.Start("dotnet", [program, "node", Name, $"{id}", addresses[id - 1]]);
        return "OK";
    }

    private string Kill(int id)
    {
        _nodes.Remove(id, out Process? node);
        node?.Kill();
        node?.WaitForExit();
        node?.Dispose();
        return "OK";
    }

    private async Task ExpectAsync(string command, string ending)
    {
        using CancellationTokenSource deadline = new(Timeout);
        while (!(await AskAsync(command, addresses[..1])).EndsWith(ending, StringComparison.Ordinal))
            await Task.Delay(50, deadline.Token);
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
