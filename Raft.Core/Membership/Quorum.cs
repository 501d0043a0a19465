namespace Raft.Core;

/// <summary>Majority arithmetic. The functions are pure, so that tests can compare them with a naive version.</summary>
internal static class Quorum
{
    public static int MajorityOf(int voters) => (voters / 2) + 1;

    /// <summary>
    /// Returns the highest value that a majority has reached, given one value per voter. Reorders the span, which must
    /// not be empty.
    /// </summary>
    public static long Agreed(Span<long> reached)
    {
        Check.That(reached.Length > 0, "a quorum has voters");
        for (int i = 1; i < reached.Length; i++)
        {
            // Insertion sort, highest first: a cluster has few voters.
            long value = reached[i];
            int slot = i;
            while (slot > 0 && reached[slot - 1] < value)
            {
                reached[slot] = reached[slot - 1];
                slot--;
            }

            reached[slot] = value;
        }

        return reached[MajorityOf(reached.Length) - 1];
    }

    /// <summary>Returns the outcome of an election from the votes granted and refused so far.</summary>
    public static VoteOutcome Outcome(int voters, int granted, int refused)
    {
        if (granted >= MajorityOf(voters))
            return VoteOutcome.Won;

        return voters - refused < MajorityOf(voters) ? VoteOutcome.Lost : VoteOutcome.Open;
    }
}

internal enum VoteOutcome
{
    /// <summary>The outcome depends on replies that have not arrived.</summary>
    Open,

    Won,

    /// <summary>So many voters refused that a majority is no longer possible.</summary>
    Lost,
}
