using System.Text;
using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;

namespace Redis.Server.Tests.Engine;

[TestFixture]
internal sealed class EntryPayloadTests
{
    [TestCase("PING", ExpectedResult = "")]
    [TestCase("GET key", ExpectedResult = "key")]
    [TestCase("SET key value", ExpectedResult = "key")]
    [TestCase("EVAL script 1 key value", ExpectedResult = "key")]
    [TestCase("evalsha sha 2 key other", ExpectedResult = "key")]
    [TestCase("FCALL function 1 key", ExpectedResult = "key")]
    [TestCase("EVAL script 0", ExpectedResult = "")]
    [TestCase("EVAL script", ExpectedResult = "")]
    [TestCase("EXPIRE key 1 NX", ExpectedResult = "key")]
    public string LikelyKey_IsTheFirstAfterTheNameOrTheScript(string words) =>
        Encoding.ASCII.GetString(EntryPayload.LikelyKey(TestClient.Encode(new Request(words.Split(' ')))));

    [Test]
    public void LikelyKey_OfAnyCommand() => Prop.ForAll(
        ArbMap.Default.ArbFor<NonEmptyArray<byte[]>>(),
        args =>
        {
            byte[] payload = TestClient.Encode(new Request(["NAME"u8.ToArray(), .. args.Get]));
            return EntryPayload.LikelyKey(payload).SequenceEqual(args.Get[0]);
        }).Check(TestDefaults.Properties);

    [Test]
    public void Envelope_ReturnsEveryPrefixOfARequest_InAnyCombination(
        [Values(0, 3)] int database, [Values] bool isAsking, [Values] bool isFull,
        [Values(null, "", "rules")] string? user, [Values(null, "", "token")] string? token)
    {
        byte[] request = TestClient.Encode(new Request("SET", "key", "value"));
        ScriptLimits limits = ScriptLimits.Default with { IsOutOfMemory = isFull };
        byte[] payload = token is null ? request : OncePayload.Wrap(3, Encoding.ASCII.GetBytes(token), request);
        payload = user is null ? payload : CallerPayload.Build(Encoding.ASCII.GetBytes(user), payload);
        payload = LimitsPayload.Wrap(limits, payload).ToArray();
        payload = isAsking ? AskingPayload.Wrap(payload) : payload;
        payload = DatabasePayload.Wrap(database, payload).ToArray();

        Envelope envelope = new(payload);

        string? caller = envelope.HasCaller ? Encoding.ASCII.GetString(envelope.Caller) : null;
        Assert.That((envelope.Database, envelope.IsAsking, envelope.Limits, caller, envelope.ReplyVersion),
            Is.EqualTo((database, isAsking, limits, user, token is null ? 0 : 3)));
        Assert.That(Encoding.ASCII.GetString(envelope.Token), Is.EqualTo(token ?? ""));
        Assert.That(Envelope.AsMemory(envelope.Request, payload).ToArray(), Is.EqualTo(request));
        Assert.That(Envelope.IsBareCommand(payload), Is.EqualTo(payload.Length == request.Length));
    }

    [Test]
    public void LikelyKey_OfOtherEntries_IsEmpty() =>
        Assert.That(EntryPayload.LikelyKey(EntryPayload.TickBytes).IsEmpty);
}
