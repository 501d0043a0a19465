using System.Collections.Concurrent;
using System.Text.Json;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>Any bytes reach the state machine unchanged, and none of them stop a node.</summary>
[Category("Threads")]
public sealed class PayloadTests
{
    private static readonly byte[] IdMarker = Convert.FromHexString("9C52464E414D4531E705B86AC3117DF4");
    private static readonly byte[] TokenMarker = Convert.FromHexString("8E524654544F4B31D31C9A77B065E42F");
    private static readonly byte[] Filler = [.. Enumerable.Repeat((byte)1, 16)];

    [Test]
    public async Task PayloadsThatLookLikeHeaders_AreAppliedUnchangedAlsoAfterARestart()
    {
        byte[][] payloads =
        [
            [], IdMarker, TokenMarker, [.. IdMarker, .. Filler], [.. IdMarker, .. new byte[16], 7],
            [.. TokenMarker, .. Filler], [.. TokenMarker, .. Filler], TokenEntry.Wrap(TokenEntry.NoToken, [7]),
            [.. IdMarker, .. Filler, .. TokenMarker, .. Filler], [.. IdMarker, .. Filler, .. IdMarker, .. Filler],
            [.. TokenMarker, .. Filler, .. IdMarker, .. Filler], [.. TokenMarker[..^1], 0x30, .. Filler, 7],
        ];
        ConcurrentQueue<byte[]>[] applied = new ConcurrentQueue<byte[]>[3];
        await using RaftTestCluster<byte[]> cluster = await RaftTestCluster.StartAsync(3, node =>
        {
            ConcurrentQueue<byte[]> own = applied[node] = new();
            return new ScriptedMachine
            {
                OnApply = entry =>
                {
                    own.Enqueue(entry.Payload.ToArray());
                    return entry.Payload.ToArray();
                },
            };
        });
        List<byte[]> proposed = [];
        for (int node = 0; node < 3; node++)
        {
            foreach (byte[] payload in payloads)
            {
                Assert.That(await cluster[node].ProposeAsync(payload), Is.EqualTo(payload));
                Assert.That(await cluster[node].ProposeAsync(payload, Guid.NewGuid(), default), Is.EqualTo(payload));
                proposed.AddRange([payload, payload]);
            }
        }

        await cluster.StopAsync(0);
        await cluster.StartAsync(0);
        for (int node = 0; node < 3; node++)
            Assert.That(await cluster[node].ReadAsync(applied[node].ToArray), Is.EqualTo(proposed));
    }

    [Test]
    public async Task Headers_DoNotCountAgainstTheSizeLimit()
    {
        await using RaftTestCluster<byte[]> cluster = await RaftTestCluster.StartAsync(
            2, _ => new ScriptedMachine(), options => options with { Raft = options.Raft with { MaxEntryBytes = 32 } });
        for (int node = 0; node < 2; node++)
        {
            foreach (byte[] payload in new byte[][] { [.. IdMarker, .. Filler], [.. TokenMarker, .. Filler] })
            {
                Assert.That(await cluster[node].ProposeAsync(payload), Is.EqualTo(payload));
                Assert.That(await cluster[node].ProposeAsync(payload, Guid.NewGuid(), default), Is.EqualTo(payload));
            }

            Assert.That(() => cluster[node].ProposeAsync(new byte[33], Guid.NewGuid(), default),
                Throws.ArgumentException.With.Message.Contains("33 bytes"));
        }
    }

    [Test]
    public async Task AnEntryThatAParserRejects_IsRefused_AndStopsNoNode()
    {
        static byte[] Parse(LogEntry entry) => BitConverter.GetBytes(entry.Payload.Length > 1
            ? JsonSerializer.Deserialize<long>(entry.Payload.Span)
            : new BinaryReader(new MemoryStream(entry.Payload.ToArray())).ReadInt64());

        await using RaftTestCluster<byte[]> cluster = await RaftTestCluster.StartAsync(
            3, _ => new ScriptedMachine { OnApply = Parse });
        await Assert.CatchAsync<JsonException>(() => cluster[0].ProposeAsync("{x"u8.ToArray()));
        await Assert.CatchAsync<EndOfStreamException>(() => cluster[1].ProposeAsync(new byte[1]));
        for (int node = 0; node < 3; node++)
            Assert.That(await cluster[node].ProposeAsync("12"u8.ToArray()), Is.EqualTo(BitConverter.GetBytes(12L)));
    }
}
