using System.Diagnostics;
using System.Globalization;
using System.Text.RegularExpressions;
using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Peers;
using Redis.Server.Protocol;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Tools;

/// <summary>local-cluster as a newcomer runs it: real processes on real ports.</summary>
[Category("Long")]
internal sealed partial class LocalClusterTests
{
    private static readonly string Program = Path.Combine(AppContext.BaseDirectory,
        OperatingSystem.IsWindows() ? "Redis.Server.exe" : "Redis.Server");
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(90);

    private string _directory = "";

    [SetUp]
    public void CreateDirectory() => _directory = Directory.CreateTempSubdirectory("local-cluster-").FullName;

    [TearDown]
    public void DeleteDirectory() => Directory.Delete(_directory, recursive: true);

    [Test]
    public void FormsACluster_SurvivesItsLeadersDeath_AndComesBackWithItsData()
    {
        int port = FreePorts.Next(3);
        using (RunningCluster cluster = new(_directory, port))
        {
            Assert.That(cluster.Nodes.Count(n => n.Role == "leader"), Is.EqualTo(1));
            (int _, int leaderPort, int leaderPid, string _) = cluster.Nodes.Single(n => n.Role == "leader");
            Call(leaderPort, "SET", "greeting", "hello");

            using (Process leader = Process.GetProcessById(leaderPid))
                leader.Kill();
            cluster.WaitForLine("leads now, in term");
            int nextPort = 0;
            Assert.That(() => nextPort = cluster.Nodes.Select(n => n.Port).FirstOrDefault(
                    p => p != leaderPort && RaftInfo.Query("127.0.0.1", p, Deadline) is { IsLeader: true }),
                Is.Positive.After((int)Deadline.TotalMilliseconds, 20));
            Assert.That(Call(nextPort, "GET", "greeting"), Is.EqualTo("hello"));
            Call(nextPort, "SET", "again", "yes");
            Assert.That(cluster.Stop(), Is.EqualTo(ExitCode.Success));
        }
        using (RunningCluster cluster = new(_directory, port))
        {
            Assert.That(cluster.Text, Does.Contain("the cluster of the last run is back"));
            int leaderPort = cluster.Nodes.Single(n => n.Role == "leader").Port;
            Assert.That((Call(leaderPort, "GET", "greeting"), Call(leaderPort, "GET", "again")),
                Is.EqualTo(("hello", "yes")));
        }
    }

    [Test]
    public void ItsPolls_StayOutOfTheSlowLog()
    {
        int port = FreePorts.Next(1);
        using RunningCluster cluster = new(_directory, port, "--nodes", "1", "--slowlog-log-slower-than", "0");
        long Count(string field) => new RaftInfo(Call(port, "INFO", "stats")).Number(field);
        long connections = Count("total_connections_received");
        Call(port, "SLOWLOG", "RESET");

        // Each check makes one connection, and the others are polls.
        int checks = 0;
        Assert.That(() => Count("total_connections_received") - ++checks,
            Is.GreaterThan(connections + 10).After((int)Deadline.TotalMilliseconds, 500));

        // The first poll may still have been followed by INFO.
        Assert.That(int.Parse(Call(port, "SLOWLOG", "LEN"), CultureInfo.InvariantCulture) - checks, Is.InRange(1, 2));
    }

    [Test]
    public void SeveralGroups_ShareTheSlots_AndKnowEachOther()
    {
        using RunningCluster cluster = new(_directory, FreePorts.Next(3), "--groups", "3", "--nodes", "1");
        Assert.That(cluster.Nodes.Select(node => node.Role), Is.EqualTo(Enumerable.Repeat("leader", 3)));
        foreach ((int _, int port, int _, string _) in cluster.Nodes)
        {
            Assert.That(Call(port, "CLUSTER", "INFO"), Does.Contain("cluster_state:ok").And.Contain("cluster_size:3"));
        }

        Assert.That(cluster.Stop(), Is.EqualTo(ExitCode.Success));
    }

    [Test]
    public void ASecureCluster_WorksWithThePrintedCommands()
    {
        if (InstalledProgram.Find("redis-cli") is null)
            Assert.Ignore("redis-cli is not installed.");
        using TestAuthority authority = new("ours");
        using RunningCluster cluster = new(_directory, FreePorts.Next(3),
            ["--requirepass", "secret", .. authority.ServerOptions("node")]);
        string[] hints =
            [.. cluster.Text.Split('\n').Where(line => line.Contains("greeting", StringComparison.Ordinal))
                .Select(line => line.Trim())];
        Assert.That(hints.Select(RunLine), Is.EqualTo(new[] { "OK", "hello" }));
        Assert.That(cluster.Stop(), Is.EqualTo(ExitCode.Success));

        // The reply is followed by the standard error, where redis-cli warns of a password in its arguments.
        static string RunLine(string line) =>
            ExternalProcess.Run(line.Split(' ')[0], line.Split(' ')[1..]).Output.Split("Warning: Using a")[0].Trim();
    }

    [Test]
    public void Nodes_EndWithTheirParent_HoweverItEnds()
    {
        using RunningCluster cluster = new(_directory, FreePorts.Next(1), "--nodes", "1");
        using Process node = Process.GetProcessById(cluster.Nodes.Single().Pid);
        cluster.Kill();
        Assert.That(node.WaitForExit(Deadline), Is.True, "the node outlived its parent");
    }

    [Test]
    public void TheErrorOfANodeThatCannotStart_IsShown()
    {
        using Process process = Start(_directory, FreePorts.Next(1), "--nodes", "1", "--logfile",
            "/no/such/directory/node.log");
        Task<string> text = process.StandardOutput.ReadToEndAsync();
        bool ended = process.WaitForExit(Deadline);
        if (!ended)
            process.Kill();
        Assert.That(ended, Is.True, "it neither started nor gave up");
        Assert.That(process.ExitCode, Is.EqualTo(ExitCode.CommandFailed));
        Assert.That(text.Result, Does.Contain("node 1 ended with exit code 1").And.Contain("Can't open the log file"));
    }

    private static string Call(int port, params string[] words)
    {
        using RespClient connection = RespDialer.Open("127.0.0.1", port, Deadline);
        RespReply reply = connection.Call(words);
        Assert.That(reply.IsError, Is.False, reply.Text);
        return reply.Text;
    }

    private static ExternalProcess Start(string directory, int port, params string[] options) =>
        ExternalProcess.StartPiped(
            new(Program, ["local-cluster", "--dir", directory, "--port", $"{port}", .. options]));

    /// <summary>
    /// A local-cluster process that has printed its table. Disposing stops it, by force if necessary.
    /// </summary>
    private sealed partial class RunningCluster : IDisposable
    {
        private readonly Process _process;
        private readonly List<string> _lines = [];
        private int _openStreams = 2;

        public RunningCluster(string directory, int port, params string[] options)
        {
            _process = Start(directory, port, options);
            _process.OutputDataReceived += (_, line) => Add(line.Data);
            _process.ErrorDataReceived += (_, line) => Add(line.Data);
            _process.BeginOutputReadLine();
            _process.BeginErrorReadLine();
            WaitForLine("Ctrl-C stops all nodes");
        }

        public string Text
        {
            get
            {
                lock (_lines)
                    return string.Join('\n', _lines);
            }
        }

        public IReadOnlyList<(int Number, int Port, int Pid, string Role)> Nodes => [.. TableRow().Matches(Text)
            .Select(m => (Number(m.Groups[1]), Number(m.Groups[2]), Number(m.Groups[4]), m.Groups[3].Value))];

        public void WaitForLine(string text)
        {
            long start = Stopwatch.GetTimestamp();
            lock (_lines)
            {
                while (!_lines.Exists(l => l.Contains(text, StringComparison.Ordinal)))
                {
                    TimeSpan left = Deadline - Stopwatch.GetElapsedTime(start);
                    bool goesOn = _openStreams > 0 && left > TimeSpan.Zero && Monitor.Wait(_lines, left);
                    Assert.That(goesOn, Is.True, $"no line with '{text}' in:\n{string.Join('\n', _lines)}");
                }
            }
        }

        /// <summary>Stops it as Ctrl-C does, and returns the exit code.</summary>
        public int Stop()
        {
            Signal("-TERM");
            Assert.That(_process.WaitForExit(Deadline), Is.True, "it did not stop");
            return _process.ExitCode;
        }

        public void Kill()
        {
            _process.Kill();
            _process.WaitForExit();
        }

        public void Dispose()
        {
            if (!_process.HasExited)
            {
                Signal("-TERM");
                if (!_process.WaitForExit(Deadline))
                    Kill();
            }
            _process.Dispose();
        }

        private static int Number(Group group) => int.Parse(group.Value, CultureInfo.InvariantCulture);

        private void Signal(string signal) => ExternalProcess.Run("kill", signal, $"{_process.Id}");

        private void Add(string? line)
        {
            lock (_lines)
            {
                if (line is null)
                    _openStreams--;
                else
                    _lines.Add(line);
                Monitor.PulseAll(_lines);
            }
        }

        [GeneratedRegex(@"^(\d+) +(\d+) +(\w+) +(\d+) +/", RegexOptions.Multiline)]
        private static partial Regex TableRow();
    }
}
