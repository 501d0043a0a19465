using System.Globalization;
using System.Net.Sockets;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Harness;

/// <summary>One node: a port and a data directory that outlive its current process.</summary>
internal sealed class TestNode(string directory, params string[] options) : IDisposable
{
    /// <summary>A placeholder for <see cref="SecondPort"/> in options.</summary>
    public const string SecondPortPlaceholder = "its second port";

    private readonly string[] _options = options;
    private ServerProcess? _process;

    public int Port { get; init; } = LoopbackPorts.Next();

    /// <summary>A spare port for tests that need one.</summary>
    public int SecondPort => LoopbackPorts.Beside(Port);

    public string Directory { get; } = directory;

    /// <summary>How clients connect. With TLS, the node has no plain-text port.</summary>
    public ClientProfile Profile { get; set; } = ClientProfile.Plain;

    public string Address => $"127.0.0.1:{Port}";

    /// <summary>The advertised address, if it differs from the real one.</summary>
    public string? Advertised { get; init; }

    /// <summary>The open-file limit; 0 to inherit it.</summary>
    public int OpenFiles { get; init; }
    /// <summary>The executable of another release, to run instead of the one built with the tests.</summary>
    public string? Program { get; set; }

    public ServerProcess Process => _process ?? throw new InvalidOperationException("The node was not started.");

    /// <inheritdoc cref="ServerProcess.Output"/>
    public string Output => _process?.Output ?? "";

    public bool IsRunning => _process is { HasExited: false };

    /// <summary>Starts the process; <see cref="ReadyAsync()"/> waits until it serves clients.</summary>
    /// <param name="more">Options for this run only.</param>
    public void Start(params string[] more) => Start(new Dictionary<string, string>(), more);

    /// <summary>Starts the process with additional environment variables.</summary>
    public void Start(IReadOnlyDictionary<string, string> environment, params string[] more)
    {
        System.IO.Directory.CreateDirectory(Directory);
        _process?.Dispose();
        _process = ServerProcess.Start(environment, [
            .. Profile.Authority is null ? (string[])["--port"] : ["--port", "0", "--tls-port"],
            Port.ToString(CultureInfo.InvariantCulture), "--bind", "127.0.0.1", "--dir", Directory,
            "--raft.addr", Advertised ?? Address,
            .. _options.Select(option => option == SecondPortPlaceholder ? $"{SecondPort}" : option), .. more],
            OpenFiles, Program);
    }

    public Task ReadyAsync() => ReadyAsync(limit: null);

    /// <summary>Without vector instructions the runtime rejects precompiled code, so a start takes longer.</summary>
    public Task ReadyWithoutVectorsAsync() => ReadyAsync(TimeSpan.FromMinutes(2));

    private Task ReadyAsync(TimeSpan? limit) => Eventually.TrueAsync($"node {Address} to take clients", async () =>
    {
        if (Process.HasExited)
            throw new InvalidOperationException($"Node {Address} ended with exit code {Process.ExitCode}:\n{Process.Output}");
        try
        {
            using TestClient client = await ConnectAsync();
            return (await client.CallAsync("PING")).Kind is '+' or '-';
        }
        catch (Exception exception) when (exception is SocketException or IOException)
        {
            return false;
        }
    }, limit);

    /// <inheritdoc cref="ServerProcess.PrintedAsync"/>
    public Task PrintedAsync(params string[] parts) => Process.PrintedAsync(parts);

    /// <summary>SIGTERM; returns the exit code.</summary>
    public Task<int> TerminateAsync()
    {
        Process.Terminate();
        return Process.ExitAsync();
    }

    public Task<TestClient> ConnectAsync() => ConnectAsync(Profile);

    public Task<TestClient> ConnectAsync(ClientProfile profile) =>
        profile == ClientProfile.Plain ? TestClient.ConnectAsync(Port) : TestClient.ConnectAsync(Port, profile);

    /// <summary>One command on a connection of its own.</summary>
    public async Task<string> AskAsync(params string[] words)
    {
        using TestClient client = await ConnectAsync();
        return await client.AskAsync(words);
    }

    /// <summary>INFO raft.</summary>
    public async Task<RaftInfo> InfoAsync()
    {
        using TestClient client = await ConnectAsync();
        Reply reply = await client.CallAsync("INFO", "raft");
        return new RaftInfo(reply.AsString);
    }

    /// <summary>The digest of all replicated state.</summary>
    public async Task<string> DigestAsync()
    {
        string digest = await AskAsync("RAFT.DEBUG", "DIGEST");
        return digest.StartsWith('-') ? await AskAsync("DEBUG", "DIGEST") : digest; // its name in release 0.1.0
    }

    /// <summary>The node's data digest and the log index that it corresponds to.</summary>
    public async Task<DataState> DataAsync()
    {
        using TestClient client = await ConnectAsync();
        Request info = new("INFO", "raft");
        Reply[] replies = await client.PipelineAsync([info, new("RAFT.DEBUG", "DIGEST"), info]);
        RaftInfo before = new(replies[0].AsString), after = new(replies[2].AsString);
        return new DataState(before.Number("raft_last_applied_index"), after.Number("raft_last_applied_index"),
            after.Number("raft_num_nodes"), ReplyText.Of(replies[1]));
    }

    /// <summary>INFO raft, or null if the node is down or shutting down.</summary>
    public async Task<RaftInfo?> TryInfoAsync()
    {
        try
        {
            return IsRunning ? await InfoAsync() : null;
        }
        catch (Exception exception) when (exception is SocketException or IOException)
        {
            return null;
        }
    }

    public void Dispose() => _process?.Dispose();
}
