using System.Net;
using System.Net.Sockets;
using NUnit.Framework;
using Raft.Storage.Driver;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>Unexpectedly slow work must not keep a node from receiving its peers' messages.</summary>
[Category("Threads")]
internal sealed class SlowWorkTests
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(30);

    [Test]
    public async Task WorkThatCausesMoreWork_LeavesTheSignallingThread()
    {
        TaskCompletionSource<bool> endedInline = new(TaskCreationOptions.RunContinuationsAsynchronously);
        Action? signal = null;
        int drains = 0;
        using SerialExecutor executor = new("test", isInline =>
        {
            if (++drains < 100)
                signal!();
            else
                endedInline.SetResult(isInline);
            return true;
        });
        signal = executor.Signal;

        executor.Signal();

        Assert.That(await endedInline.Task.WaitAsync(TimeSpan.FromSeconds(30)), Is.False);
    }

    [Test]
    public async Task AThreadThatCarriesHeartbeats_RunsNoWork()
    {
        TaskCompletionSource<bool> inline = new();
        using SerialExecutor executor = new("test", isInline => inline.TrySetResult(isInline));
        using (SerialExecutor.ForbidInline())
            executor.Signal();

        Assert.That(await inline.Task.WaitAsync(Deadline), Is.False);
    }

    [Test]
    [Platform("Linux")]
    public async Task ASocketLoop_Continues_WhileItsThreadIsStuckInWork([Values] bool isAtEndOfTurn)
    {
        using ManualResetEventSlim release = new();
        TaskCompletionSource stuck = new(TaskCreationOptions.RunContinuationsAsynchronously);
        TaskCompletionSource finished = new(TaskCreationOptions.RunContinuationsAsynchronously);
        using SerialExecutor executor = new("test", _ =>
        {
            stuck.SetResult();
            release.Wait(2 * Deadline);
            finished.SetResult();
            return true;
        });
        using Socket listener = new(SocketType.Stream, ProtocolType.Tcp), client = new(SocketType.Stream, ProtocolType.Tcp);
        listener.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        listener.Listen();
        await client.ConnectAsync(listener.LocalEndPoint!);
        Transport? served = null;
        SocketLoop.Register(await listener.AcceptAsync(), transport =>
        {
            served = transport;
            if (!isAtEndOfTurn || !SocketLoop.TryDefer(new Signaller(executor)))
                executor.Signal();
        });
        try
        {
            await stuck.Task.WaitAsync(Deadline);
            Task<bool> received = served!.Reader.ReadAsync().AsTask();
            client.Send([1]);
            SocketLoop.ReplaceStalledThreads(TimeSpan.FromTicks(-1));
            Assert.That(await received.WaitAsync(Deadline));
        }
        finally
        {
            release.Set();
            await finished.Task.WaitAsync(Deadline);
        }

        client.Send([2, 3]);
        await served.Reader.ReadAsync().AsTask().WaitAsync(Deadline);
        Assert.That(served.Reader.Unread.ToArray(), Is.EqualTo(new byte[] { 1, 2, 3 }));
        served.Close();
    }

    private sealed class Signaller(SerialExecutor executor) : IDeferredWork
    {
        public void RunDeferred() => executor.Signal();
    }
}
