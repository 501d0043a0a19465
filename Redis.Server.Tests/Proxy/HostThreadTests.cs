using NUnit.Framework;
using Redis.Server.Proxy;

namespace Redis.Server.Tests.Proxy;

[Category("Threads")]
internal sealed class HostThreadTests
{
    private HostThread _thread = null!;

    [TearDown]
    public void Stop() => _thread.Stop();

    [Test]
    public async Task TicksThatOutlastTheirInterval_LeaveTimeForPostedWork()
    {
        TimeSpan interval = TimeSpan.FromMilliseconds(10);
        _thread = new HostThread(interval, () => SpinWait.SpinUntil(static () => false, 3 * interval));
        TaskCompletionSource done = new();
        _thread.Post(done.SetResult);

        _thread.Start();

        await Assert.ThatAsync(() => done.Task.WaitAsync(Eventually.Limit), Throws.Nothing);
    }

    [Test]
    public async Task ATickThatIsWantedSoon_DoesNotWaitForTheInterval()
    {
        int ticks = 0;
        _thread = new HostThread(TimeSpan.FromHours(1), () => ticks++);
        Task first = _thread.NextTickAsync();
        _thread.Start();
        await first.WaitAsync(Eventually.Limit);
        Task second = _thread.NextTickAsync();

        _thread.TickSoon();

        await second.WaitAsync(Eventually.Limit);
        Assert.That(ticks, Is.EqualTo(2));
    }
}
