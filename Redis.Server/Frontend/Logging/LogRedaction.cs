using System.Text;
using System.Text.RegularExpressions;

namespace Redis.Server.Frontend.Logging;

/// <summary>
/// Implements hide-user-data-from-log. Many texts are built far from the logger, and also serve INFO and the tools, so
/// they are redacted here. A message must therefore name a key or a user in one of the forms of <see cref="UserData"/>.
/// </summary>
internal static partial class LogRedaction
{
    [GeneratedRegex("""
          (?<=\b([Kk]ey|user|username|as)\ ) ( '.*?'(?=[\ ,.:;)]|$) | "(\\.|[^"\\])*" )  # key 'NAME'
        | (?<=,\ user\ ) \S+(?=\))                                                       # a stuck entry
        | (?<=ACL\ SETUSER\ ) \S+(?=\ resetpass) | (?<=ACL\ DELUSER\ ) \S+               # a cure
        | (?<=of\ the\ source\ (failed\ here|could\ not\ be\ run):\ ) .*                 # a command's error
        """, RegexOptions.IgnorePatternWhitespace | RegexOptions.Singleline | RegexOptions.ExplicitCapture)]
    private static partial Regex UserData { get; }

    /// <summary>The text for the log. Of an exception, only the types and the stack traces are left.</summary>
    public static string Apply(string message, Exception? exception)
    {
        StringBuilder text = new(UserData.Replace(message, "*redacted*"));
        for (Exception? cause = exception; cause is not null; cause = cause.InnerException)
            text.Append('\n').Append(cause.GetType().FullName).Append('\n').Append(cause.StackTrace);

        return text.ToString();
    }
}
