using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;

namespace Raft.Core.Tests.Core;

/// <summary>The exact limits on the proposals that a leader accepts.</summary>
public sealed class AdmissionTests
{
    [Test]
    public void UncommittedBytesAreLimitedByTheOptions()
    {
        LoneServer leader = Leader(new RaftOptions { MaxUncommittedBytes = 150 });
        Assert.That(leader.Server.Propose(new byte[100], out _), Is.EqualTo(ProposeResult.Accepted));
        Assert.That(leader.Server.Propose(new byte[51], out EntryId refused), Is.EqualTo(ProposeResult.Overloaded));
        Assert.That(refused, Is.EqualTo(EntryId.None));
        Assert.That(leader.Server.Propose(new byte[50], out _), Is.EqualTo(ProposeResult.Accepted), "exactly as many");
        Assert.That(leader.Server.Propose(new byte[1], out _), Is.EqualTo(ProposeResult.Overloaded));
        Assert.That(leader.Server.Propose(default, out _), Is.EqualTo(ProposeResult.Accepted), "no byte more");
    }

    [Test]
    public void OneLargeEntryIsAcceptedWhenNothingIsUncommitted()
    {
        LoneServer leader = Leader(new RaftOptions { MaxUncommittedBytes = 10 });
        Assert.That(leader.Server.WaitingBytes, Is.Zero);
        Assert.That(leader.Server.Propose(new byte[11], out _), Is.EqualTo(ProposeResult.Accepted));
        Assert.That(leader.Server.Propose(new byte[1], out _), Is.EqualTo(ProposeResult.Overloaded));
    }

    [Test]
    public void SmallEntriesDoNotKeepOutALargeOne()
    {
        LoneServer leader = Leader(new RaftOptions { MaxUncommittedBytes = 20 });
        leader.Server.Propose(new byte[10], out _);
        leader.Server.Propose(new byte[10], out _);
        Assert.That(leader.Server.Propose(new byte[15], out _), Is.EqualTo(ProposeResult.Overloaded));
        Assert.That(leader.Server.Propose(new byte[100], out _), Is.EqualTo(ProposeResult.Accepted));
        Assert.That(leader.Server.Propose(new byte[100], out _), Is.EqualTo(ProposeResult.Overloaded), "but only one");
    }

    [FsCheck.NUnit.Property]
    public Property AProposalWaitsOnlyForEntriesOfItsSize_AndTheBacklogStaysBounded()
    {
        const int limit = 300, largest = 1 << 10;
        Gen<int> size = from bits in Gen.Choose(0, 10) from bytes in Gen.Choose(1, 1 << bits) select bytes;
        return Prop.ForAll(size.Zip(Gen.Choose(0, 3)).ArrayOf().ToArbitrary(), steps =>
        {
            LoneServer leader = Leader(new RaftOptions { MaxUncommittedBytes = limit });
            Queue<(EntryId Id, int Bytes)> waiting = [];
            foreach ((int bytes, int commits) in steps)
            {
                if (leader.Server.Propose(new byte[bytes], out EntryId id) == ProposeResult.Accepted)
                    waiting.Enqueue((id, bytes));
                else
                    Assert.That(waiting.Any(entry => entry.Bytes > bytes / 2), $"{bytes} bytes wait for small ones");

                Assert.That(leader.Server.WaitingBytes, Is.LessThanOrEqualTo(limit + (3 * largest)));
                if (commits == 0 && waiting.TryDequeue(out (EntryId Id, int) oldest))
                {
                    leader.Sync();
                    leader.Server.Receive(2, new AppendReply(leader.Server.Term, true, oldest.Id.Index, default, 0, 2));
                }
            }
        });
    }

    [Test]
    public void MemberCanBeRemovedDespiteTheUncommittedLimit()
    {
        LoneServer leader = Leader(new RaftOptions { MaxUncommittedBytes = 10 });
        leader.Server.Propose(new byte[100], out _);
        Assert.That(leader.Server.Propose(new byte[1], out _), Is.EqualTo(ProposeResult.Overloaded));
        Assert.That(leader.Server.RemoveMember(3, out _), Is.EqualTo(ProposeResult.Accepted));
    }

    [Test]
    public void AHeldLeaderCommitsBeyondTheLimit_AndDeliversOnceItIsReleased()
    {
        LoneServer leader = Leader(new RaftOptions { MaxUncommittedBytes = 10 });
        leader.Server.Propose(new byte[100], out EntryId before);
        leader.Server.HoldAt(before.Index + 1);
        Assert.That(leader.Server.Propose(new byte[100], out _), Is.EqualTo(ProposeResult.Accepted));
        Assert.That(leader.Server.Propose(new byte[100], out EntryId last), Is.EqualTo(ProposeResult.Accepted));
        leader.Sync();
        leader.Server.Receive(2, new AppendReply(leader.Server.Term, true, last.Index, default, 0, 2));
        Assert.That((leader.Server.Cursors.Committed, leader.AppliedEntries[^1]), Is.EqualTo((last.Index, before)));

        leader.Server.HoldAt(0);
        Assert.That(leader.AppliedEntries[^1], Is.EqualTo(last));
    }

    [Test]
    public void EntrySizeIsLimitedByTheOptions()
    {
        LoneServer leader = Leader(new RaftOptions { MaxEntryBytes = 10 });
        Assert.That(leader.Server.Propose(new byte[11], out _), Is.EqualTo(ProposeResult.TooLarge));
        Assert.That(leader.Server.Propose(new byte[10], out EntryId id), Is.EqualTo(ProposeResult.Accepted));
        Assert.That(id, Is.EqualTo(leader.Last));
    }

    [Test]
    public void ProposalsAreRefusedDuringATransfer()
    {
        LoneServer leader = Leader(new RaftOptions());
        leader.Server.TransferLeadership(2);
        Assert.That(leader.Server.Propose(new byte[1], out _), Is.EqualTo(ProposeResult.Transferring));
        Assert.That(leader.Server.AddMember(4, "", out _), Is.EqualTo(ProposeResult.Transferring));
        Assert.That(leader.Server.RemoveMember(3, out _), Is.EqualTo(ProposeResult.Transferring));
        Assert.That(leader.Server.DemoteMember(3, out _), Is.EqualTo(ProposeResult.Transferring));
    }

    /// <summary>Creates a leader whose whole log is committed and applied.</summary>
    private static LoneServer Leader(RaftOptions options)
    {
        LoneServer leader = new(2, 0);
        leader.Server.Options = options;
        leader.BecomeLeader();
        leader.Sync();
        leader.Server.Receive(2, new AppendReply(leader.Server.Term, true, leader.Last.Index, default, 0, 2));
        leader.Server.EntriesApplied(leader.Last.Index);
        return leader;
    }
}
