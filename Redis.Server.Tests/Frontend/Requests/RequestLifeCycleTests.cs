using System.Diagnostics;
using NUnit.Framework;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>The slots of a connection's requests.</summary>
internal sealed class RequestLifeCycleTests
{
    private RequestQueue _stream = null!;

    [SetUp]
    public void Create() => _stream = new RequestQueue(null!, null!);

    [Test]
    public void ARequest_IsAnsweredOnce_InOrder_AndOnlyWhenItHasWhatItWaitsFor()
    {
        ClientRequest read = Submit(RequestKind.Read), write = Submit(RequestKind.Write);

        Assert.Throws<UnreachableException>(() => _stream.Remove(write), "before the read");
        Assert.Throws<UnreachableException>(() => _stream.Remove(read), "before its read index");
        read.MarkReady();
        _stream.Remove(read);
        Assert.Throws<UnreachableException>(() => read.Resolve("+OK\r\n"u8.ToArray()), "a second reply");
        Assert.That(_stream.Head, Is.SameAs(write));
    }

    [Test]
    public void LostReads_FailNoWrite_NoConfirmedRead_AndNoLaterBatch()
    {
        ClientRequest[] requests =
            [Submit(RequestKind.Read), Submit(RequestKind.Write), Submit(RequestKind.Read), Submit(RequestKind.Read)];
        _stream.ConfirmedThrough = 1;

        _stream.FailReads(through: 3, includesConfirmed: false);

        Assert.That(requests.Select(request => request.State), Is.EqualTo(new[]
            { RequestState.Confirming, RequestState.Proposed, RequestState.Resolved, RequestState.Confirming }));
    }

    [Test]
    public void TheRing_GrowsWhileItWraps_AndShrinksOnlyWhenUnused()
    {
        for (int i = 1; i <= 1000; i++)
        {
            Submit(RequestKind.Read, length: i);
            if (i % 3 == 0)
                AnswerHead();

            _stream.TrimExcess();
        }

        while (_stream.InFlight > 0)
            AnswerHead();

        HashSet<ClientRequest> slots = [.. Enumerable.Range(1, 1000).Select(number => _stream[number])];
        _stream.TrimExcess();
        Assert.That(slots.Contains(Submit(RequestKind.Read)), Is.False);

        void AnswerHead()
        {
            ClientRequest head = _stream.Head!;
            Assert.That(head.Payload.ToArray(), Is.EqualTo(Enumerable.Repeat((byte)head.Number, (int)head.Number)));
            head.MarkReady();
            _stream.Remove(head);
        }
    }

    private ClientRequest Submit(RequestKind kind, int length = 1)
    {
        ClientRequest request = _stream.Stage(kind, null, Enumerable.Repeat((byte)length, length).ToArray());
        if (kind == RequestKind.Write)
            request.MarkProposed();
        else
            request.MarkConfirming();

        _stream.Publish(request);
        return request;
    }
}
