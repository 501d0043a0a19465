using System.Security.Cryptography;

namespace Raft.Storage.LowLevel;

/// <summary>Has TLS files loaded again when they are renewed. Create it before they are first loaded.</summary>
/// <remarks>
/// It compares the files' content, because renewals arrive through swapped links and with old modification times.
/// Content that is refused is examined again at each poll, since it may become valid. Polls must not overlap.
/// </remarks>
/// <param name="files">The paths, which are enumerated at each poll.</param>
/// <param name="origin">A watch of the same files, whose loaded content is also this one's.</param>
internal sealed class RenewalWatch(IEnumerable<string> files, RenewalWatch? origin = null)
{
    private string _loadedDigest = origin?._loadedDigest ?? DigestOf(files);
    private string _lastPolledDigest = "";
    private volatile string? _refusal;

    // The digest and the fault that the last warning was for, so that it is not repeated.
    private string _lastWarningKey = "";

    /// <summary>Why the new content of the files is not loaded; null if no new content was refused.</summary>
    public string? Refusal => _refusal;

    /// <summary>
    /// Returns whether new content was loaded. The function load returns why it refuses the files, or null. Unless
    /// isImmediate, they must be the same as at the previous poll, so that their writer has finished.
    /// </summary>
    public bool Poll(Func<string?> load, Action<string> warn, bool isImmediate)
    {
        string digest = DigestOf(files);
        bool isSettled = digest == _lastPolledDigest;
        _lastPolledDigest = digest;
        if (digest == _loadedDigest)
        {
            _lastWarningKey = "";
            _refusal = null;
        }
        else if (isSettled || isImmediate)
        {
            _refusal = load();
            if (_refusal is not { } fault)
            {
                _loadedDigest = digest;
                return true;
            }

            if (_lastWarningKey != digest + fault)
                warn(fault);

            _lastWarningKey = digest + fault;
        }

        return false;
    }

    private static string DigestOf(IEnumerable<string> files)
    {
        try
        {
            return string.Concat(files.Select(file => Convert.ToHexString(SHA256.HashData(File.ReadAllBytes(file)))));
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            return "unreadable"; // the loader names the cause
        }
    }
}
