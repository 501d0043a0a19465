using System.Runtime.Versioning;
using NUnit.Framework;

namespace Redis.Server.Tests.Documents.Walks;

/// <summary>
/// A redis-cli that increments a counter without end, and prints each reply to the file "count" on its machine. It
/// neither reconnects nor retries, so only a proxy carries it through the failure of a node.
/// </summary>
[UnsupportedOSPlatform("windows")]
internal sealed class Counter(Machines machines, int machine)
{
    public const string Command = "redis-cli -r -1 -i 0.01 INCR counter";

    private const int RepliesOfProgress = 10;

    public Task StartAsync(string command = Command) => machines.TypeAsync(machine, $"({command} >count 2>&1 &)");

    /// <summary>Waits for further replies. All replies so far must be 1, 2, 3 and so on.</summary>
    public async Task AssertCountsOnAsync()
    {
        int wanted = Read().Length + RepliesOfProgress;
        await Eventually.TrueAsync("the counter to go on", () =>
        {
            string[] replies = Read();
            Assert.That(replies, Is.EqualTo(Enumerable.Range(1, replies.Length).Select(number => $"{number}")));
            return Task.FromResult(replies.Length >= wanted);
        });
    }

    // The last line may be incomplete.
    private string[] Read() => Path.Combine(machines.Root, $"{machine}", "home", "count") is var file
        && File.Exists(file) ? File.ReadAllText(file).Split('\n')[..^1] : [];
}
