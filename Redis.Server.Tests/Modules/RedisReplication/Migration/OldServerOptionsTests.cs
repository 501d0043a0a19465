using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using System.Text;
using NUnit.Framework;
using Redis.Server.Modules.RedisReplication.Migration;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tests.Modules.RedisReplication.Migration;

/// <summary>What migrate changes at an old server, any later run can undo, and a restart keeps it undone.</summary>
[Category("Threads")]
internal sealed class OldServerOptionsTests
{
    [Test]
    public void ALaterRun_RestoresTheFirstValue_AlsoInTheFile([Values("0", "7")] string priority)
    {
        using ConfigurableServer old = new(priority);
        for (int run = 0; run < 2; run++)
        {
            Run(old, site =>
            {
                site.OldOptions.Disqualify(site.Source);
                site.Rewrite(site.Source);
            });
            old.Restart();
            Assert.That(old.Options["replica-priority"], Is.EqualTo("0"));
        }

        Run(old, site => Assert.That(site.OldOptions.Restore([site.Source])));

        old.Restart();
        Assert.That(old.Options, Is.EquivalentTo(ConfigurableServer.OptionsWith(priority)));
    }

    [Test]
    public void AHandOver_StaysRecognizable_UntilItsPauseHasEnded()
    {
        using ConfigurableServer old = new("7");
        Run(old, site => site.OldOptions.SilenceSource());

        Run(old, site =>
        {
            site.OldOptions.Restore([site.Source]);
            Assert.That(site.OldOptions.IsSourceSilenced);
            site.OldOptions.EndSilence();
        });

        Assert.That(old.Options, Is.EquivalentTo(ConfigurableServer.OptionsWith("7")));
    }

    private static void Run(ConfigurableServer old, Action<MigrationSite> steps)
    {
        using TargetCluster unused = new(old.Address, NodeAccess.Plain);
        MigrationOptions options = new(IsDryRun: false, IsConfirmed: true, Replaces: false, Rewrites: true);
        steps(new MigrationSite(new RemoteServer(old.Address, NodeAccess.Plain), Sentinels: null, unused, options,
            Redis.Server.Program.Tools(TextReader.Null, TextWriter.Null), CancellationToken.None));
    }

    /// <summary>A Redis that has only options and a file for them.</summary>
    private sealed class ConfigurableServer : IDisposable
    {
        private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
        private Dictionary<string, string> _file;

        public ConfigurableServer(string priority)
        {
            _file = OptionsWith(priority);
            Restart();
            _listener.Start();
            _ = Task.Run(AcceptAsync);
        }

        public string Address => $"{_listener.LocalEndpoint}";

        public ConcurrentDictionary<string, string> Options { get; private set; } = [];

        public static Dictionary<string, string> OptionsWith(string priority) => new()
        {
            ["replica-priority"] = priority,
            ["repl-ping-replica-period"] = "10",
            ["cluster-announce-hostname"] = "",
        };

        public void Restart() => Options = new(_file);

        public void Dispose() => _listener.Dispose();

        private static string Bulk(string text) => $"${text.Length}\r\n{text}\r\n";

        private async Task AcceptAsync()
        {
            while (true)
                _ = ServeAsync(await _listener.AcceptSocketAsync());
        }

        private async Task ServeAsync(Socket socket)
        {
            await using NetworkStream client = new(socket, ownsSocket: true);
            byte[] buffer = new byte[1024], input = [];
            while (await client.ReadAsync(buffer) is > 0 and int count)
            {
                input = [.. input, .. buffer[..count]];
                for (; Reply.TryRead(input, out int length) is { } request; input = input[length..])
                {
                    string reply = Answer([.. request.Elements.Select(word => word.AsString)]);
                    await client.WriteAsync(Encoding.ASCII.GetBytes(reply));
                }
            }
        }

        private string Answer(string[] request)
        {
            switch (request)
            {
                case ["INFO", _]:
                    return Bulk("config_file:/etc/redis.conf");
                case ["CONFIG", "GET", var name]:
                    return Options.TryGetValue(name, out string? value) ? $"*2\r\n{Bulk(name)}{Bulk(value)}" : "*0\r\n";
                case ["CONFIG", "SET", .. var pairs]:
                    foreach (string[] pair in pairs.Chunk(2))
                        Options[pair[0]] = pair[1];

                    break;
                case ["CONFIG", "REWRITE"]:
                    _file = new(Options);
                    break;
            }

            return "+OK\r\n";
        }
    }
}
