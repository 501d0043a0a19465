using System.Diagnostics;

namespace Embedding;

/// <summary>
/// Tests the example NetworkCounter end to end with three processes, one of which is killed and restarted.
/// </summary>
public sealed class CounterProcesses(string program, string[] arguments, string[] addresses, string directory)
    : IDisposable
{
    private static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(60);

    private readonly Process?[] _nodes = new Process?[addresses.Length];

    /// <summary>Whether nodes that start from now on may replay their logs on this runtime unchecked.</summary>
    public bool AcceptsRuntime { get; set; }

    /// <param name="program">The program that starts a node.</param>
    /// <param name="arguments">Its arguments before the addresses.</param>
    /// <param name="addresses">Three free addresses.</param>
    /// <param name="directory">Where the nodes keep their files.</param>
    public static void Check(string program, string[] arguments, string[] addresses, string directory)
    {
        using CounterProcesses counter = new(program, arguments, addresses, directory);
        for (int node = 0; node < addresses.Length; node++)
            counter.Start(node);

        counter.Ask(0, "5", "5");
        counter.Ask(2, "", "5");

        counter.KillWhileAsking(0, 1); // the bootstrap node, which leads
        counter.Ask(1, "", "5");
        counter.Ask(2, "2", "7");

        counter.Start(0);
        counter.Ask(0, "", "7");
        counter.Ask(0, "1", "8");
        counter.Ask(1, "", "8");
        counter.End();
    }

    public void Dispose()
    {
        for (int node = 0; node < _nodes.Length; node++)
            Kill(node);
    }

    /// <summary>Starts or restarts a node, optionally with other arguments, such as another build.</summary>
    public void Start(int node, params string[] instead)
    {
        Kill(node);
        string[] first = instead.Length > 0 ? instead : arguments;
        string[] others = [.. addresses.Where((_, other) => other != node)];
        _nodes[node] = ExternalProcess.Start(new ProcessStartInfo(program, [.. first, addresses[node], .. others])
        {
            WorkingDirectory = directory,
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            Environment = { ["RAFT_ACCEPT_RUNTIME"] = AcceptsRuntime ? $"{Environment.Version.Major}" : null },
        });
    }

    /// <summary>Enters a line at a node, and returns its answer.</summary>
    public string? Ask(int node, string line)
    {
        _nodes[node]!.StandardInput.WriteLine(line);
        return Answer(node);
    }

    /// <summary>Enters a line at a node, and throws unless it gives the expected answer.</summary>
    public void Ask(int node, string line, string expected)
    {
        string? answer = Ask(node, line);
        if (answer != expected)
            throw new InvalidOperationException($"Node {node} was told '{line}' and answered '{answer}' instead of '{expected}'.");
    }

    /// <summary>
    /// Kills a node while another is adding zero. Some outcomes are then unknown, but that node continues.
    /// </summary>
    private void KillWhileAsking(int node, int asked)
    {
        const int additions = 100;
        for (int i = 0; i < additions; i++)
            _nodes[asked]!.StandardInput.WriteLine("0");

        for (int i = 0; i < additions; i++)
        {
            if (Answer(asked) is null)
                throw new InvalidOperationException($"Node {asked} has ended, because node {node} was killed.");

            if (i == additions / 10)
                Kill(node);
        }
    }

    private string? Answer(int node)
    {
        Task<string?> answer = _nodes[node]!.StandardOutput.ReadLineAsync();
        return answer.Wait(MaxWait) ? answer.Result : throw new InvalidOperationException($"Node {node} says nothing.");
    }

    /// <summary>Kills a node if it runs.</summary>
    public void Kill(int node)
    {
        _nodes[node]?.Dispose();
        _nodes[node] = null;
    }

    /// <summary>Closes the input of the nodes, which makes them exit.</summary>
    private void End()
    {
        foreach (Process? process in _nodes)
            process!.StandardInput.Close();

        if (!_nodes.All(process => process!.WaitForExit(MaxWait) && process.ExitCode == 0))
            throw new InvalidOperationException("A node did not end as it should.");
    }
}
