using System.Net;
using System.Net.Sockets;
using NUnit.Framework;
using Raft.Storage.Links;

namespace Raft.Core.Tests.Storage.Links;

/// <summary>Dialling by name while the name servers are slow or down.</summary>
[Category("Threads")]
internal sealed class NameCacheTests
{
    private const string Host = "node.test";

    private static readonly IPAddress[] Old = [IPAddress.Parse("192.0.2.1")];
    private static readonly IPAddress[] New = [IPAddress.Parse("192.0.2.2")];

    private readonly List<TaskCompletionSource<IPAddress[]>> _lookups = [];
    private ManualTime _time = null!;
    private NameCache _cache = null!;

    [SetUp]
    public void SetUp()
    {
        _lookups.Clear();
        _time = new ManualTime();
        _cache = new NameCache(_ =>
        {
            _lookups.Add(new TaskCompletionSource<IPAddress[]>());
            return _lookups[^1].Task;
        }, _time);
    }

    [Test]
    public async Task APromptAnswer_ReplacesTheKnownAddress()
    {
        Assert.That(await AnswerAsync(Old), Is.EqualTo(Old));
        Assert.That(await AnswerAsync(New), Is.EqualTo(New));
    }

    [Test]
    public async Task ASlowLookup_OutlivesItsCaller_AndServesLaterAttempts()
    {
        Assert.That(_cache.ResolveAsync(Host, new CancellationToken(canceled: true)).IsCanceled);
        Task<bool> first = _cache.WaitForFirstLookupAsync(Host);
        _lookups[0].SetResult(Old);
        Assert.That(await first);

        Assert.That(await ResolveAfterAsync(NameCache.StaleAfter), Is.EqualTo(Old));
        Assert.That(await ResolveAfterAsync(TimeSpan.Zero), Is.EqualTo(Old));
        Assert.That(_lookups, Has.Count.EqualTo(2));
    }

    [Test]
    public async Task AnAddress_SurvivesAnOutage_ButNotTheRemovalOfItsName([Values] bool hasHint)
    {
        if (hasHint)
            _cache.AddHint(Host, New[0]);

        await AnswerAsync(Old);

        Assert.That(await FailAsync(SocketError.TryAgain), Is.EqualTo(Old));
        Assert.That(() => FailAsync(SocketError.HostNotFound), Throws.InstanceOf<SocketException>());
        Assert.That(() => FailAsync(SocketError.TryAgain), Throws.InstanceOf<SocketException>());
    }

    [Test]
    public async Task AHint_IsUsedOnlyUntilANameServerHasAnswered()
    {
        _cache.AddHint(Host, Old[0]);

        Assert.That(await FailAsync(SocketError.TryAgain), Is.EqualTo(Old));
        Assert.That(await ResolveAfterAsync(NameCache.HintAfter), Is.EqualTo(Old));
        Task lookup = _cache.LookUpAsync(Host);
        _lookups[^1].SetResult(New);
        await lookup;
        Assert.That(await FailAsync(SocketError.TryAgain), Is.EqualTo(New));
    }

    [Test]
    public void ALookupThatNeverEnds_TimesOut() =>
        Assert.That(() => ResolveAfterAsync(NameCache.LookupTimeout), Throws.InstanceOf<SocketException>());

    private Task<IPAddress[]> ResolveAfterAsync(TimeSpan silence)
    {
        _ = _cache.LookUpAsync(Host);
        _time.Advance(silence);
        return _cache.ResolveAsync(Host, CancellationToken.None);
    }

    private Task<IPAddress[]> AnswerAsync(IPAddress[] addresses)
    {
        Task<IPAddress[]> resolving = _cache.ResolveAsync(Host, CancellationToken.None);
        _lookups[^1].SetResult(addresses);
        return resolving;
    }

    private Task<IPAddress[]> FailAsync(SocketError error)
    {
        Task<IPAddress[]> resolving = _cache.ResolveAsync(Host, CancellationToken.None);
        _lookups[^1].SetException(new SocketException((int)error));
        return resolving;
    }
}
