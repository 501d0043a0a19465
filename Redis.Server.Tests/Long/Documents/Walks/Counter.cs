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

    /// <summary>Starts a redis-cli that subscribes to the channel on which the numbers are published.</summary>
    public async Task SubscribeAsync(string command)
    {
        await machines.TypeAsync(machine, $"({command} >messages 2>&1 &)");
        await Eventually.TrueAsync("the subscription", () => Task.FromResult(Read("messages") is ["subscribe", _, _]));
    }

    /// <summary>Waits for further replies. All replies so far must be 1, 2, 3 and so on.</summary>
    public Task AssertCountsOnAsync() =>
        AssertReachesAsync("the counter to go on", Read("count").Length + RepliesOfProgress, () => Read("count"));

    /// <summary>Waits until the subscriber has every number that was counted so far, once and in order.</summary>
    public Task AssertSubscriberFollowsAsync() =>
        AssertReachesAsync("the subscriber to follow", Read("count").Length, ReadMessages);

    private static async Task AssertReachesAsync(string what, int wanted, Func<string[]> read) =>
        await Eventually.TrueAsync(what, () =>
        {
            string[] numbers = read();
            Assert.That(numbers, Is.EqualTo(Enumerable.Range(1, numbers.Length).Select(number => $"{number}")));
            return Task.FromResult(numbers.Length >= wanted);
        });

    // redis-cli prints three lines for the confirmation, and then "message", the channel and the text for each message.
    private string[] ReadMessages() => [.. Read("messages").Chunk(3).Skip(1).SelectMany(lines => lines.Skip(2))];

    // The last line may be incomplete.
    private string[] Read(string name) => Path.Combine(machines.Root, $"{machine}", "home", name) is var file
        && File.Exists(file) ? File.ReadAllText(file).Split('\n')[..^1] : [];
}
