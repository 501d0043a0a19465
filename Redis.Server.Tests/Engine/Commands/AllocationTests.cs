using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Execution;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Statistics;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Engine.Commands;

/// <summary>The hot path, from the bytes of a request to those of its reply, allocates nothing.</summary>
[NonParallelizable]
internal sealed class AllocationTests
{
    [TestCase("*2\r\n$3\r\nGET\r\n$3\r\nkey\r\n")]
    [TestCase("*3\r\n$3\r\nSET\r\n$3\r\nkey\r\n$10\r\n0123456xyz\r\n")]
    [TestCase("*3\r\n$3\r\nset\r\n$3\r\nkey\r\n$5\r\n12345\r\n")]
    [TestCase("*2\r\n$4\r\nINCR\r\n$3\r\nnum\r\n")]
    [TestCase("*3\r\n$4\r\nMGET\r\n$3\r\nkey\r\n$6\r\nabsent\r\n")]
    [TestCase("*2\r\n$3\r\nTTL\r\n$3\r\nkey\r\n")]
    public void ARequest_AllocatesNothing(string request)
    {
        byte[] frame = Encoding.ASCII.GetBytes(request);
        RequestParser parser = new();
        using RespWriter reply = new();
        CommandContext context = new()
        {
            Table = new CommandTable(ReplicatedCommands.Rows),
            Reply = reply,
        };
        context.Keyspace.SetString("key"u8, "0123456abc"u8);
        for (int i = 0; i < 3; i++)
            Run(context, parser, frame, i);
        long before = GC.GetAllocatedBytesForCurrentThread();
        for (int i = 0; i < 1000; i++)
            Run(context, parser, frame, i);
        Assert.That(GC.GetAllocatedBytesForCurrentThread() - before, Is.Zero);
    }

    // A long stream needs a page in its table of nodes for every 20,000 events.
    [TestCase(10, 0)]
    [TestCase(1000, 0)]
    [TestCase(ChangeStreamOptions.DefaultMaxLength, 1)]
    public void ARecordedChange_AllocatesNothing(long length, int pages)
    {
        byte[] frame = "*3\r\n$3\r\nSET\r\n$7\r\nkey:123\r\n$1\r\nx\r\n"u8.ToArray();
        RequestParser parser = new();
        using RespWriter reply = new();
        CommandContext context = new() { Table = new CommandTable(ReplicatedCommands.Rows), Reply = reply };
        context.State.Changes.Configure(new ChangeStreamOptions("changes", MaxLength: length));
        List<(int Event, long Bytes)> allocations = [];
        for (int i = 0; i < length + 20_000; i++)
        {
            long before = GC.GetAllocatedBytesForCurrentThread();
            Run(context, parser, frame, i);
            if (GC.GetAllocatedBytesForCurrentThread() - before is > 0 and long bytes && i > length + 2000)
                allocations.Add((i, bytes));
        }

        Assert.That(allocations.ToArray(), Has.Length.AtMost(pages), string.Join(' ', allocations));
        Assert.That(context.Keyspace.Peek("changes"u8).Object!.Count, Is.InRange(length, length * 101 / 100));
    }

    [Test]
    public void MeasuringARequest_AllocatesNothing()
    {
        ServerOptions options = new(ModuleList.All);
        options.Table.Set([("slowlog-log-slower-than", "-1")]); // this machine may be slow
        CommandMeter meter = new(options);
        Command command = new CommandTable(ReplicatedCommands.Rows).Find("get"u8)!;
        for (int i = 0; i < 3; i++)
            meter.RecordExecuted(command, default, meter.Start(), failed: false, client: null);
        long before = GC.GetAllocatedBytesForCurrentThread();
        for (int i = 0; i < 1000; i++)
            meter.RecordExecuted(command, default, meter.Start(), failed: false, client: null);
        Assert.That(GC.GetAllocatedBytesForCurrentThread() - before, Is.Zero);
    }

    private static void Run(CommandContext context, RequestParser parser, byte[] frame, int index)
    {
        context.Reply.Clear();
        parser.Parse(frame, out _);
        CommandArgs args = parser.Args(frame);
        context.Step.BeginApply(new EntryPosition(1, index + 1), 1000 + index);
        context.Table.Resolve(args, context.Reply)!.Handler!(context, args);
        context.Step.EndApply(64);
    }
}
